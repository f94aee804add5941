import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectSecurely } from "node:tls";
import { HttpServer } from "../../../../src/api/http/server/server.ts";
import { openAccount } from "../../../../src/api/http/transfer/request-memory.ts";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { memorySizes } from "../../../../src/core/memory/budget.ts";
import { until } from "../../../support/processes/processes.ts";
import { selfSigned } from "../../../support/self-signed.ts";

const MAX_COUNT = 3;
const UNFINISHED_BODY = "HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\nx";

describe.each(["http", "https"])("at the limit of connections (%s)", (protocol) => {
  const tls = protocol === "https" ? selfSigned() : undefined;
  const log = silentLogger();
  let server: HttpServer;
  let port: number;
  let sockets: Socket[];
  let requestCount: number;

  beforeEach(async () => {
    jest.replaceProperty(memorySizes(), "connectionCount", MAX_COUNT);
    sockets = [];
    requestCount = 0;
    server = new HttpServer({
      handler(req, res) {
        openAccount(req, res, () => (req.url === "/signed" ? "client" : "stranger"));
        requestCount++;
        req.resume().on("end", () => res.end());
      },
      ...{ host: "127.0.0.1", port: 0, headTimeoutMs: 30_000, clock: new SystemClock(), log, tls },
    });
    port = await server.start();
  });

  afterEach(async () => {
    for (const socket of sockets) socket.destroy();
    await server.stop();
    jest.restoreAllMocks();
  });

  function open(text: string): Socket {
    const address = { host: "127.0.0.1", port };
    const socket = tls ? connectSecurely({ ...address, rejectUnauthorized: false }) : connect(address);
    sockets.push(socket);
    socket.on("error", () => undefined).write(text);
    return socket.resume();
  }

  async function begin(path: string): Promise<Socket> {
    const countBefore = requestCount;
    const socket = open(`PUT ${path} ${UNFINISHED_BODY}`);
    await until("the request has arrived", async () => requestCount > countBefore);
    return socket;
  }

  test("unfinished requests of strangers give way, and those of clients stay", async () => {
    const ofClient = await begin("/signed");
    const ofStrangers = [await begin("/"), await begin("/")];
    await begin("/signed");
    await begin("/signed");
    await until("both are closed", async () => ofStrangers.every(({ destroyed }) => destroyed));
    ofClient.write("x");
    expect(String(await once(ofClient, "data"))).toContain("200 OK");
  });

  test("a new connection is closed if all others are busy, and the log advises more memory", async () => {
    const warn = jest.spyOn(log, "warn");
    const busy = [await begin("/signed"), await begin("/signed"), await begin("/signed")];
    const refused = open("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
    await until("it is closed", async () => refused.destroyed);
    expect(busy.filter(({ destroyed }) => destroyed)).toEqual([]);
    expect(warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining("CASK_MEMORY"));
  });
});
