import { silentLogger } from "../../../src/core/log.ts";
import { Orphans } from "../../../src/objects/gc/orphans.ts";
import { encodeFooter } from "../../../src/replica/footer.ts";
import { listOf, Steps } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { spyLog, streamOf, stub } from "../../support/fakes/stub.ts";

const { signal } = new AbortController();

/** `silent`: the members that do not respond, for each time that all are asked. */
function setUp(silent: string[][], { keyCount = 0 } = {}) {
  const clock = new ManualClock();
  const pull = jest.fn(async () => silent.shift() ?? []);
  const keys = async function* () {
    for (let i = 0; i < keyCount; i++) yield `key ${i}`;
  };
  const found = new Orphans({
    replicator: { pull, write: async () => undefined },
    backend: { keys, get: async () => null, ready: true, count: keyCount },
    rate: { take: async () => undefined },
    foreground: { yieldTo: async () => undefined },
    clock,
    log: silentLogger(),
  } as never);
  return { clock, pull, found };
}

test("members that do not respond are asked again every second", async () => {
  const { clock, pull, found } = setUp([["b"], ["b"]]);
  const asked = found.askAll(signal);
  await clock.advance(1_999);
  expect(pull).toHaveBeenCalledTimes(2);
  await clock.advance(1);
  await asked;
  expect(pull).toHaveBeenCalledTimes(3);
});

test("no blob counts as orphaned while a member does not respond", async () => {
  const { clock, pull, found } = setUp(Array.from({ length: 9 }, () => ["b", "c"]));
  const asked = expect(found.askAll(signal)).rejects.toMatchObject({
    code: "DONT_KNOW",
    message: expect.stringContaining("b, c did not respond"),
  });
  await clock.advance(4_000);
  await asked;
  expect(pull).toHaveBeenCalledTimes(5);
});

test("all replicas are read, and the progress is reported", async () => {
  const checked: number[] = [];
  for await (const part of setUp([], { keyCount: 450 }).found.scan({ restore: false, bucket: null }, signal)) {
    checked.push(part.checked);
  }
  expect(checked).toEqual([200, 400, 450]);
});

describe("the footers of replicas", () => {
  const footer = (id: string, more = {}) =>
    Buffer.from(
      encodeFooter({
        id: id.repeat(32),
        part: 1,
        bucket: "docs",
        name: id,
        expiresMs: null,
        sizeBytes: 0,
        sha1: "0".repeat(40),
        type: null,
        headers: {},
        metadata: {},
        modifiedMs: 1,
        ...more,
      }),
    );

  function withBlobs(...blobs: Buffer[]) {
    const [steps, log, close] = [new Steps(), spyLog(), jest.fn()];
    const get = async (key: number) => ({
      sizeBytes: blobs[key]?.length,
      chunks: (start: number) => streamOf(blobs[key]?.subarray(start)),
      close,
    });
    const found = new Orphans(
      stub({
        log,
        clock: steps.slow({ sleep: null }),
        rate: steps.slow({ take: null }),
        foreground: steps.slow({ yieldTo: null }),
        metastore: {
          ...steps.slow({ write: true }),
          clock: { wallMs: () => 0 },
          table: { version: () => null, isUntrackedContent: () => false, bornMs: () => Number.MAX_VALUE },
          isDeleted: () => false,
        },
        replicator: { write: () => steps.take("acknowledged", []), ...steps.slow({ pull: [] }) },
        backend: { keys: () => streamOf(...blobs.keys()), get, ready: true, count: blobs.length },
      }),
    );
    return { steps, log, close, found };
  }

  test("are read at a limited rate, a long one twice, and restored after all members were asked", async () => {
    const { steps, log, close, found } = withBlobs(footer("a", { metadata: { a: "x".repeat(4_096) } }));
    expect(await steps.of(() => listOf(found.scan({ restore: true, bucket: null }, signal)))).toBe(
      "yieldTo take take pull write acknowledged",
    );
    expect([steps.args["yieldTo"], steps.args["take"], close.mock.calls.length]).toEqual([
      [signal],
      [131_072, signal],
      2,
    ]);
    expect(log.warn.mock.calls).toEqual([[{}, expect.stringContaining("restored the metadata of 1 object")]]);
  });

  test("are counted if they are damaged or belong to parts, and chosen by their bucket", async () => {
    const { log, found } = withBlobs(
      footer("a"),
      footer("b", { bucket: "other" }),
      footer("c", { bucket: "" }),
      footer("d").subarray(9),
    );
    const scan = (given: AbortSignal) => listOf(found.scan({ restore: false, bucket: "docs" }, given));
    expect(await scan(signal)).toMatchObject([
      { found: [{ name: "a" }], checked: 4, of: 4, unreadable: 1, uploadParts: 1 },
    ]);
    await expect(scan(AbortSignal.abort(new Error("enough")))).rejects.toThrow("enough");
    expect(log.warn.mock.calls).toEqual([[expect.anything(), "can't read the footer of 3: the footer is damaged"]]);
  });

  test("are checked again after a minute if metadata is lost, or may be", async () => {
    const { steps, found } = withBlobs(footer("a"));
    steps.answer("pull", ["b"]);
    expect([await found.check(signal), found.lastCheck, steps.args["sleep"]]).toEqual([
      { afterMs: 60_000 },
      { found: 0, of: 0 },
      [1_000, signal],
    ]);
    steps.answer("pull", []);
    expect([await found.check(signal), found.lastCheck, steps.args["write"]]).toEqual([
      { afterMs: 60_000 },
      { found: 1, of: 1 },
      undefined,
    ]);
    expect(await withBlobs().found.check(signal)).toBe("idle");
  });
});
