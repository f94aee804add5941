import { hexOf, keyOfBytes, keyOfHex } from "../../../src/core/key.ts";
import { FIRST_KEY } from "../../../src/core/key-range.ts";
import { sourceOfBytes } from "../../../src/dht/peer/peer.ts";
import type { Generation } from "../../../src/dht/storage/backend.ts";
import { Staging } from "../../../src/dht/storage/fs/staging.ts";
import type { SendOptions } from "../../../src/dht/storage/s3/client.ts";
import { S3Connection } from "../../../src/dht/storage/s3/client.ts";
import { S3Removal } from "../../../src/dht/storage/s3/delete.ts";
import { isRefusal, mayStillHappen, s3Failure } from "../../../src/dht/storage/s3/errors.ts";
import { S3Layout } from "../../../src/dht/storage/s3/layout.ts";
import { S3Objects } from "../../../src/dht/storage/s3/objects.ts";
import { S3Owner } from "../../../src/dht/storage/s3/prefix-lease.ts";
import { S3Quarantine } from "../../../src/dht/storage/s3/quarantine.ts";
import { S3Backend } from "../../../src/dht/storage/s3/s3.ts";
import { S3Uploads } from "../../../src/dht/storage/s3/upload.ts";
import { listOf, Steps } from "../../conformance/steps.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { streamOf, stub } from "../../support/fakes/stub.ts";

const KEY = keyOfBytes(Buffer.from("a"));
const answered = (httpStatusCode: number, name = "") => ({ name, $metadata: { httpStatusCode } });

test("only clear refusals are not repeated, and only unclear failures may still take effect", () => {
  const statuses = [399, 400, 403, 408, 409, 425, 429, 499, 500, 501, 502, 503];
  expect(statuses.filter((status) => isRefusal(answered(status)))).toEqual([400, 403, 499, 501]);
  expect(statuses.filter((status) => mayStillHappen(answered(status)))).toEqual([500, 502]);
  expect(
    [
      null,
      answered(400, "RequestTimeout"),
      answered(403, "RequestTimeTooSkewed"),
      answered(400, "BadDigest"),
      { ...answered(400), $retryable: {} },
    ].filter(isRefusal),
  ).toEqual([]);
  expect(isRefusal({ name: "CredentialsProviderError" })).toBe(true);
  expect(mayStillHappen(null)).toBe(true);
});

describe("the quarantine", () => {
  function setUp(...existing: string[]) {
    const names = new Set(existing);
    const clock = new ManualClock();
    const close = jest.fn();
    const put = jest.fn(async (name: string): Promise<unknown> => settle().then(() => names.add(name)));
    const objects = {
      listAll: () => [...names].map((name) => ({ name })),
      look: async (name: string) => names.has(name),
      copy: (_from: string, to: string) => put(to),
    };
    const layout = { keyOfQuarantined: (name: string) => (name === "kept" ? KEY : null), quarantined: () => "kept" };
    const open = async () => ({ sizeBytes: 1, close });
    return {
      names,
      clock,
      close,
      put,
      quarantine: new S3Quarantine(
        stub({ objects, layout, uploads: { put }, clock, random: new SeededRandom(1), open }),
      ),
    };
  }

  test("is found after a start, and counted at most once a minute", async () => {
    const { names, clock, quarantine } = setUp("kept", "foreign");
    await clock.advance(1_000);
    await quarantine.load();
    expect(await quarantine.holds(KEY)).toBe(true);
    expect(await quarantine.count()).toBe(1);
    names.clear();
    await clock.advance(59_999);
    expect(await quarantine.holds(KEY)).toBe(false);
    expect(await quarantine.count()).toBe(1);
    await clock.advance(1);
    expect(await quarantine.count()).toBe(0);
  });

  test.each([
    [5 * 2 ** 30, 0],
    [5 * 2 ** 30 + 1, 1],
  ])("gets %i bytes with %i downloads, and checks that they arrived", async (sizeBytes, downloads) => {
    const { close, put, quarantine } = setUp();
    put.mockResolvedValueOnce(null);
    await expect(quarantine.keep(KEY, "a", stub({ sizeBytes }))).rejects.toThrow("is missing");
    expect(close).toHaveBeenCalledTimes(downloads);
    expect(await quarantine.count()).toBe(0);
    await quarantine.keep(KEY, "a", stub({ sizeBytes }));
    expect(await quarantine.holds(KEY)).toBe(true);
    expect(await quarantine.count()).toBe(1);
  });
});

test("unfinished uploads are removed from all pages, but only below the prefix", async () => {
  const upload = (Key: string) => ({ Key, UploadId: "1" });
  const send = jest
    .fn()
    .mockResolvedValueOnce({
      Uploads: [upload("n/a"), upload("other")],
      IsTruncated: true,
      NextKeyMarker: "k",
      NextUploadIdMarker: "u",
    })
    .mockResolvedValueOnce({})
    .mockResolvedValueOnce({ Uploads: [upload("n/b")], NextKeyMarker: "l" })
    .mockRejectedValueOnce(answered(404));
  const abortSignal = new AbortController().signal;
  const connection = {
    send: (_kind: object, use: (client: object, signal: AbortSignal) => unknown) => use({ send }, abortSignal),
  };
  expect(await new S3Uploads(stub(connection), stub({})).removeStray("n/")).toBe(1);
  expect(send.mock.calls.map(([{ input }]) => input)).toEqual([
    { Prefix: "n/" },
    upload("n/a"),
    { Prefix: "n/", KeyMarker: "k", UploadIdMarker: "u" },
    upload("n/b"),
  ]);
  for (const [, options] of send.mock.calls) expect(options.abortSignal).toBe(abortSignal);
});

test.each([
  [answered(503, "SlowDown"), "SlowDown: no (HTTP 503)"],
  [{ name: "Error" }, "no"],
  [{ name: "" }, "no"],
  [{ $metadata: null }, "no"],
])("the failure %j is reported as %s", (fields, text) => {
  expect(s3Failure({ ...fields, message: "no" }, "reading").message).toBe(`S3 failed while reading: ${text}`);
});

test("a listing starts right before its first key, and knows only names below its own prefix", () => {
  const layout = new S3Layout("/");
  const zeros = "0".repeat(39);
  expect(["0", "2"].map((digit) => layout.before(keyOfHex(zeros + digit)))).toEqual([
    "blobs/sha1/",
    `blobs/sha1/${zeros}1`,
  ]);
  expect(layout.keyOf(`other/sha1/${hexOf(KEY)}`)).toBeNull();
  expect(layout.keyOfQuarantined(layout.quarantined(KEY, "ab"))).toEqual(KEY);
});

describe("uploads", () => {
  test("run six at a time, in one request up to 8 MiB", async () => {
    const put = jest.fn(() => new Promise(() => undefined));
    const uploads = new S3Uploads(stub({}), stub({ put }));
    for (const size of [8_388_608, 1, 1, 1, 1, 1, 1]) void uploads.put("a", sourceOfBytes(Buffer.alloc(size)), "tag");
    await settle();
    expect(put).toHaveBeenCalledTimes(6);
  });

  test("send nothing if bytes are missing", async () => {
    const source = { sizeBytes: 3, read: () => streamOf(Buffer.of(1)) };
    await expect(new S3Uploads(stub({}), stub({})).put("a", source, "tag")).rejects.toThrow("2 bytes are missing");
  });

  test("in parts have time for each part and for the completion, and clean up after a failure", async () => {
    const steps = new Steps();
    const sent: SendOptions[] = [];
    const { signal } = new AbortController();
    const client = {
      config: { requestHandler: {}, requestChecksumCalculation: async () => "WHEN_REQUIRED" },
      ...steps.slow({
        send: (_command: object, options: object) => {
          expect(options).toEqual({ abortSignal: signal });
          return { UploadId: "1", ETag: "e" };
        },
      }),
    };
    const send = async (options: SendOptions, use: (...args: unknown[]) => unknown) => {
      sent.push(options);
      if (options.attemptMs) throw new Error("refused");
      return use(client, signal);
    };
    const uploads = new S3Uploads(stub({ bucket: "b", client, send }), stub({}));
    expect(await steps.of(() => uploads.put("a", sourceOfBytes(Buffer.alloc(8_388_609)), "tag"))).toMatch(
      / send !refused$/,
    );
    expect(sent.map((options) => Object.values(options).join(" ")).sort()).toEqual([
      "delete 0",
      "list",
      "write 0",
      "write 0 120000",
      "write 1",
      "write 8388608",
    ]);
  });
});

describe("the backend", () => {
  afterEach(() => jest.restoreAllMocks());

  /** All parts that send requests are replaced. */
  function setUp() {
    const steps = new Steps();
    const replace = (part: { prototype: object }, methods: Record<string, (...args: unknown[]) => unknown>) => {
      for (const [name, method] of Object.entries(methods))
        jest.spyOn(part.prototype as typeof methods, name).mockImplementation(method);
    };
    replace(S3Connection, steps.instant("close", "send"));
    replace(S3Objects, steps.slow({ list: { objects: [] }, look: { generation: "g" } }));
    replace(S3Owner, steps.slow({ take: null, release: null, assertOurs: null, renew: null }));
    replace(S3Uploads, steps.slow({ removeStray: 0 }));
    replace(S3Quarantine, steps.slow({ load: null, keep: null }));
    replace(S3Removal, steps.slow({ load: null, settled: null, remove: true }));
    replace(Staging, steps.slow({ begin: null, abortAll: null }));
    jest.spyOn(S3Owner.prototype, "store", "get").mockReturnValue("volume");
    let dev = 0;
    const files = steps.slow({ mkdir: null, stat: () => ({ dev: dev++ }), readdir: ["left"], unlink: null });
    const place = {
      prefix: "n",
      endpoint: "http://127.0.0.1:1",
      credentials: { accessKeyId: "a", secretAccessKey: "b" },
    };
    const takeLock = () => ({ release: steps.instant("unlock")["unlock"] });
    return {
      steps,
      open: () =>
        S3Backend.open(
          stub({
            place,
            files,
            takeLock,
            stateDir: "/state",
            random: new SeededRandom(1),
            ...steps.instant("onNotice"),
          }),
        ),
    };
  }

  test("cleans up only under its lease, and releases everything if it can't start", async () => {
    const { steps, open } = setUp();
    const begin = "mkdir stat stat readdir unlink list take removeStray";
    expect(await steps.of(open)).toBe(`${begin} load load`);
    expect(steps.args["list"]).toEqual(["n/", { maxCount: 1 }]);
    steps.answer("removeStray", 1).answer("load", new Error("no"));
    expect(await steps.of(open)).toBe(`${begin} onNotice load release close unlock !STORAGE_FAILED`);
    expect(await steps.answer("mkdir", new Error("no")).of(open)).toBe("mkdir !BAD_ROOT");
  });

  test("starts without the permission to list multipart uploads, and names it", async () => {
    const { steps, open } = setUp();
    steps.answer("removeStray", Object.assign(new Error("no"), answered(403)));
    expect(await steps.of(open)).toMatch(/removeStray onNotice load load$/);
    expect(steps.args["onNotice"]).toEqual([expect.stringContaining("s3:ListBucketMultipartUploads")]);
    steps.answer("removeStray", Object.assign(new Error("no"), answered(500)));
    expect(await steps.of(open)).toMatch(/!STORAGE_FAILED$/);
  });

  test("removes only under its lease, which it keeps until that has ended", async () => {
    const { steps, open } = setUp();
    const backend = await open();
    const both = () => Promise.all([backend.quarantine(KEY, "g" as Generation), backend.close()]);
    expect(await steps.of(both)).toBe("settled+abortAll+assertOurs look keep remove release close unlock");
  });

  test("closes once, and refuses all work afterwards", async () => {
    const { steps, open } = setUp();
    const backend = await open();
    expect(await steps.of(() => backend.close())).toBe("abortAll release close unlock");
    expect(await steps.of(() => backend.close())).toBe("");
    for (const work of [
      () => backend.stage(),
      () => backend.space(),
      () => backend.stat(KEY),
      () => listOf(backend.keys()),
    ])
      await expect(work()).rejects.toThrow("is closed");
  });

  test.each([
    [1_114_112, undefined],
    [1_114_113, 1_114_113],
  ])("checks for %i bytes the local space of %s", async (size, checked) => {
    const { steps, open } = setUp();
    await (await open()).stage(size);
    expect(steps.args["begin"]?.[1]).toBe(checked);
  });

  test("estimates the cost of a scrub only from a complete listing", async () => {
    const { steps, open } = setUp();
    const backend = await open();
    await listOf(backend.keys(FIRST_KEY));
    expect(steps.args["list"]).toEqual(["n/blobs/sha1/", { after: "n/blobs/sha1/" }]);
    expect(backend.figures()).toEqual({
      requests: { read: 0, look: 0, write: 0, delete: 0, list: 0 },
      bytes_in: 0,
      bytes_out: 0,
      retries: 0,
      failures: 0,
      foreign_objects: 0,
      scrub_pass: null,
    });
    await listOf(backend.keys());
    expect(backend.figures().scrub_pass).toEqual({ requests: 2, bytes: 0 });
    steps.answer("list", { objects: Array(1_001).fill({ name: "foreign" }) });
    await listOf(backend.keys());
    expect(backend.figures().scrub_pass).toEqual({ requests: 4, bytes: 0 });
  });
});
