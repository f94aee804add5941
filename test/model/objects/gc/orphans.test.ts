import { silentLogger } from "../../../../src/core/log.ts";
import { encodeFooter } from "../../../../src/dht/replica/footer.ts";
import { Orphans } from "../../../../src/model/objects/gc/orphans.ts";
import { listOf } from "../../../conformance/steps.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { slow, whileBlocked } from "../../../support/fakes/slow.ts";
import { spyLog, streamOf, stub } from "../../../support/fakes/stub.ts";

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
    backend: { keys, get: async () => null, ready: true, count: keyCount, added: { count: 0 } },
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

  const added = { count: 0 };

  function withBlobs(...blobs: Buffer[]) {
    const log = spyLog();
    const close = jest.fn();
    const sleep = slow();
    const waits = { clients: slow(), rate: slow(), members: slow([]), disk: slow(true), quorum: slow() };
    const get = async (key: number) => ({
      sizeBytes: blobs[key]?.length,
      chunks: (start: number) => streamOf(blobs[key]?.subarray(start)),
      close,
    });
    const peer = { baseUrl: "http://peer", live: true, shortage: "upload" };
    const found = new Orphans(
      stub({
        view: () => ({ nodes: [peer] }),
        log,
        clock: { sleep, nowMs: () => 0 },
        rate: { take: waits.rate },
        foreground: { yieldTo: waits.clients },
        metastore: {
          write: waits.disk,
          clock: { wallMs: () => 0 },
          table: { version: () => null, isUntrackedContent: () => false, bornMs: () => Number.MAX_VALUE },
          isDeleted: () => false,
        },
        replicator: { write: waits.quorum, pull: waits.members },
        backend: { keys: () => streamOf(...blobs.keys()), get, ready: true, count: blobs.length, added },
      }),
    );
    return { waits, sleep, log, close, peer, found };
  }

  test("are listed, but not restored, while a node has no room for metadata", async () => {
    const { waits, peer, found } = withBlobs(footer("a"));
    peer.shortage = "metadata";
    await expect(listOf(found.scan({ restore: true, bucket: null }, signal))).rejects.toMatchObject({
      code: "NO_SPACE",
      message: expect.stringContaining("http://peer"),
    });
    expect(waits.disk).not.toHaveBeenCalled();
    const [listed] = await listOf(found.scan({ restore: false, bucket: null }, signal));
    expect(listed?.found).toHaveLength(1);
  });

  test.each(["clients", "rate", "members", "disk", "quorum"] as const)(
    "are restored after waiting for the %s, and a long one is read twice",
    async (awaited) => {
      const { waits, log, close, found } = withBlobs(footer("a", { metadata: { a: "x".repeat(4_096) } }));
      await whileBlocked(
        waits[awaited],
        () => listOf(found.scan({ restore: true, bucket: null }, signal)),
        () => {
          if (awaited === "members") expect(waits.disk).not.toHaveBeenCalled();
          if (awaited === "disk") expect(waits.quorum).not.toHaveBeenCalled();
        },
      );
      expect(waits.clients).toHaveBeenCalledWith(signal);
      expect(waits.rate).toHaveBeenLastCalledWith(131_072, signal);
      expect(close).toHaveBeenCalledTimes(2);
      expect(log.warn.mock.calls).toEqual([[{}, expect.stringContaining("restored the metadata of 1 object")]]);
    },
  );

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
    const { waits, sleep, found } = withBlobs(footer("a"));
    waits.members.mockResolvedValue(["b"]);
    expect(await found.check(signal)).toEqual({ afterMs: 60_000 });
    expect(found.lastCheck).toEqual({ found: 0, of: 0 });
    expect(sleep.mock.lastCall).toEqual([1_000, signal]);
    waits.members.mockResolvedValue([]);
    expect(await found.check(signal)).toEqual({ afterMs: 60_000 });
    expect(found.lastCheck).toEqual({ found: 1, of: 1 });
    expect(waits.disk.mock.lastCall).toBeUndefined();
    expect(await withBlobs().found.check(signal)).toBe("idle");
  });

  test("are sampled again only after the node has stored a replica", async () => {
    const { found } = withBlobs();
    const scan = jest.spyOn(found, "scan");
    await found.check(signal);
    await found.check(signal);
    expect(scan).toHaveBeenCalledTimes(1);
    added.count++;
    await found.check(signal);
    expect(scan).toHaveBeenCalledTimes(2);
  });
});
