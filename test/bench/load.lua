-- What wrk sends: GET of the paths in a file, one after the other, or POST of bodies of which no two are the same.
-- Arguments: get FILE | post BYTES SEED | form BYTES SEED ROUND [VOLUME…] | heads BYTES SEED FILE
-- With `heads`, each line of the file is the head of a request, with tabs for its line ends.
-- With volumes, each form goes to a new file id of SeaweedFS, which begins with the number of the round.
local requests, body, seed = {}, nil, nil
local boundary = "------------------------d74496d66958873e"
local before, after = "", ""
local round, volumes = nil, {}
local sent = 0

function init(args)
  if args[1] == "get" then
    for path in io.lines(args[2]) do requests[#requests + 1] = wrk.format("GET", path) end
    sent = #requests > 16 and math.random(#requests) or 0
  else
    seed = args[3]
    local bytes = tonumber(args[2])
    if args[1] == "heads" then
      for line in io.lines(args[4]) do requests[#requests + 1] = line:gsub("\t", "\r\n") .. "\r\n\r\n" end
      if bytes == 0 then return end
    end
    math.randomseed(#seed)
    local block = {}
    for i = 1, 4096 do block[i] = string.char(math.random(0, 255)) end
    body = string.rep(table.concat(block), math.ceil(bytes / 4096)):sub(33, bytes)
    wrk.headers["Content-Type"] = "application/octet-stream"
    if args[1] == "form" then -- as curl -F sends it
      wrk.headers["Content-Type"] = "multipart/form-data; boundary=" .. boundary
      before = "--" .. boundary .. '\r\nContent-Disposition: form-data; name="file"; filename="photo.png"\r\n' ..
        "Content-Type: application/octet-stream\r\n\r\n"
      after = "\r\n--" .. boundary .. "--\r\n"
      round, volumes = tonumber(args[4]), { unpack(args, 5) }
    end
  end
end

function request()
  sent = sent + 1
  if body == nil then return requests[(sent - 1) % #requests + 1] end
  local unique = string.format("%-20.20s%012d", seed, sent)
  if #requests > 0 then return requests[(sent - 1) % #requests + 1] .. unique .. body end
  local path = "/"
  if #volumes > 0 then path = string.format("/%s,%02x%08x1234abcd?fsync=true", volumes[sent % #volumes + 1], round, sent) end
  return wrk.format("POST", path, wrk.headers, before .. unique .. body .. after)
end

function done(summary, latency, _)
  local e = summary.errors
  io.write(string.format('RESULT {"requests":%d,"seconds":%f,"bytes":%d,"p50Us":%d,"p99Us":%d,"p999Us":%d,"errors":%d}\n',
    summary.requests, summary.duration / 1e6, summary.bytes, latency:percentile(50), latency:percentile(99),
    latency:percentile(99.9), e.connect + e.read + e.write + e.status + e.timeout))
end
