import { hash } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import promises from "node:fs/promises";
import { gzipSync } from "node:zlib";
import type { BackupOptions } from "../../../src/cli/backup/back-up.ts";
import { backUp } from "../../../src/cli/backup/back-up.ts";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { ClusterLists } from "../../../src/cli/backup/cluster-lists.ts";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import { restore } from "../../../src/cli/backup/restore.ts";
import { listSnapshots, snapshotPath } from "../../../src/cli/backup/snapshot.ts";
import { plainFetch } from "../../../src/cli/backup/streams/plain-fetch.ts";
import type { Target } from "../../../src/cli/backup/targets/target.ts";
import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { hexOf, keyOfBytes } from "../../../src/core/key.ts";
import { DEFAULTS } from "../../../src/model/buckets/settings.ts";
import { listOf } from "../../conformance/steps.ts";
import { deny, forEverybody } from "../../support/access/policies.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { JumpingClock } from "../../support/fakes/jumping-clock.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";

const NAME = "2026-12-23T09-30-00.000Z";
const keyOf = (text: string) => keyOfBytes(Buffer.from(text));
const sha1Of = (text: string) => hexOf(keyOf(text));
const numbers = (count: number) => Array.from({ length: count }, (_, i) => `${1_000 + i}`);
const textOf = (lines: object[]) => lines.map((line) => `${JSON.stringify(line)}\n`).join("");

afterEach(() => jest.restoreAllMocks());

function listed(name: string, sizeBytes = 4, more = {}) {
  const details = {
    sha1: sha1Of(name),
    modifiedMs: 5,
    parts: [{ key: keyOf(name), sizeBytes, blobBytes: 9 }],
    ...more,
  };
  return { file: { id: name, bucket: "docs", name, expiresMs: null, sizeBytes, details } };
}

function inParts(name: string) {
  return listed(name, 5e6, { sha1: "", parts: numbers(5).map((i) => ({ key: keyOf(name + i), sizeBytes: 1e6 })) });
}

function savedFile(name: string, sizeBytes = 4, expiresMs: number | null = null) {
  return {
    file: { bucket: "docs", name, sha1: sha1Of(name), modifiedMs: 5, expiresMs },
    id: name,
    contents: [[sha1Of(name), sizeBytes]],
  };
}

/** A cluster with these lists, and a target in memory with one snapshot. */
function setUp({ names = [] as object[], blobs = [] as string[], saved = [] as object[] }) {
  const target: Target & MemoryTarget = new MemoryTarget();
  const { files } = target;
  files.set(snapshotPath(NAME), gzipSync(textOf([{ format: 2 }, ...saved, { end: saved.length }])));
  const transfer = jest.fn();
  const clock = new ManualClock(10_000);
  const send = async (path: string, request?: { signal?: AbortSignal }) => {
    if (!request?.signal) return transfer(path, request);
    return new Response(textOf([...(path.endsWith("?blobs") ? [{ keys: blobs.map(keyOf) }] : names), { done: true }]));
  };
  const json = jest.fn().mockImplementation(async () => ({
    time_ms: clock.wallMs(),
    volumes: [],
    has_web_identities: false,
    removals: { keys: [], policies: [] },
  }));
  const cask = stub<BackupOptions["cask"]>({ requests: { send, json, clock } });
  return { files, transfer, json, cask, target, clock, bytesPerSecond: 1e12, onProblem: jest.fn(), onNote: jest.fn() };
}

/** Returns how many calls begin while none of them ends. */
async function concurrencyOf(call: jest.Mock, work: () => Promise<unknown>): Promise<number> {
  const first = Promise.withResolvers<void>();
  const end = Promise.withResolvers<null>();
  call.mockImplementation(() => {
    first.resolve();
    return end.promise;
  });
  const working = work();
  await first.promise.then(settle);
  const { length } = call.mock.calls;
  end.resolve(null);
  await working;
  return length;
}

describe("a backup", () => {
  test.each([
    [32, "small files", { names: numbers(33).map((name) => listed(name)) }],
    [8, "large files", { names: numbers(9).map((name) => listed(name, 1e6)) }],
    [4, "parts of a file", { names: [inParts("a")] }],
    [8, "parts of all files", { names: ["a", "b", "c"].map(inParts) }],
    [32, "blobs", { blobs: numbers(33) }],
  ])("reads %i %s at a time", async (count, _what, content) => {
    const options = setUp(content);
    expect(await concurrencyOf(options.transfer, () => backUp(options))).toBe(count);
  });

  test("asks for the hashes of parts, announces sizes to the target, and reports its result", async () => {
    const options = setUp({ names: [listed("part", 4, { sha1: "" })] });
    const put = jest.spyOn(options.target, "put");
    options.transfer.mockImplementation(() => new Response("part", { headers: { "x-content-sha1": sha1Of("part") } }));
    expect(await backUp(options)).toMatchObject({ files: 1, sent: 1 });
    const path = `/backup/${keyOf("part")}/?size=4&blob=9`;
    expect(options.transfer.mock.calls).toEqual([
      [path, { method: "HEAD" }],
      [path, { fetch: plainFetch }],
    ]);
    expect(put).toHaveBeenCalledWith(contentPath(hash("sha256", "part")), expect.anything(), 4);
    expect(JSON.parse(await options.json.mock.lastCall[1].body().text())).toEqual({
      id: expect.stringMatching(/^\w{16}$/),
      state: "saved",
      problems: 0,
    });
    expect((await backUp(options)).sent).toBe(0);
    expect(options.clock.pendingTimers).toBe(0);
  });

  test("adds no snapshot to one of a later release", async () => {
    const options = setUp({});
    options.files.set(snapshotPath(NAME), gzipSync(textOf([{ format: 99 }, { end: 0 }])));
    await expect(backUp(options)).rejects.toThrow("a later version of cask");
    expect(await listSnapshots(options.target)).toEqual([NAME]);
  });

  test("writes no snapshot after it has lost its lock", async () => {
    const options = setUp({ blobs: ["a"] });
    options.transfer.mockImplementation(() => void jest.spyOn(options.clock, "wallMs").mockReturnValue(1e9));
    await expect(backUp(options)).rejects.toThrow("could not renew");
    expect(await listSnapshots(options.target)).toEqual([NAME]);
  });

  test("gives a list up two minutes after its last bytes", async () => {
    const clock = new ManualClock();
    const send = async (_path: string, { signal }: { signal: AbortSignal }) =>
      new Response(
        new ReadableStream({
          start(stream) {
            clock.timer(7, () => stream.enqueue(Buffer.from("{}\n")));
            signal.onabort = () =>
              stream.error(new CaskError("BAD_REQUEST", `${clock.nowMs()}: ${signal.reason.message}`));
          },
        }),
      );
    await ClusterLists.use(stub({ requests: { send, clock } }), (lists) =>
      Promise.all([
        expect(lists.blobs()).rejects.toThrow("120007: the object listing made no progress"),
        clock.advance(300_000),
      ]),
    );
  });

  test("takes nothing from a list that ended early, and leaves no temporary file", async () => {
    const made = jest.spyOn(promises, "mkdtemp");
    const send = jest
      .fn(() => new Response(textOf([{ done: true }])))
      .mockReturnValueOnce(new Response(textOf([{ keys: [keyOf("a")] }])));
    const names = await ClusterLists.use(stub({ requests: { send, clock: new JumpingClock() } }), async (lists) => {
      expect((await lists.blobs()).count).toBe(0);
      const lines = await lists.metadata();
      expect(readdirSync(await made.mock.results[0]?.value)).toEqual([]);
      return lines;
    });
    expect(existsSync(await made.mock.results[0]?.value)).toBe(false);
    await expect(listOf(names)).rejects.toMatchObject({ code: "EBADF" });
  });
});

test("a check reads four contents at a time, at its rate", async () => {
  const options = setUp({ saved: numbers(5).map((text) => ({ blob: sha1Of(text) })) });
  for (const text of numbers(5)) options.files.set(contentPath(sha1Of(text)), Buffer.from(text));
  const take = jest.fn();
  jest.spyOn(RateLimit.prototype, "take").mockImplementation(take);
  expect(await concurrencyOf(take, () => checkBackup(options))).toBe(4);
  expect(take.mock.lastCall).toEqual([4]);
});

describe("a restore", () => {
  test.each([
    [128, 4],
    [32, 1e6],
  ])("sends %i files of %i bytes at a time", async (count, size) => {
    // The snapshot fits into one chunk of zlib, so that all of its lines arrive together.
    const options = setUp({
      saved: Array(129).fill({ file: { bucket: "a", name: "a", modifiedMs: 1 }, id: "a", contents: [["", size]] }),
    });
    expect(await concurrencyOf(options.transfer, () => restore(options))).toBe(count);
  });

  test("sends 128 blobs at a time once the first ones were small", async () => {
    const options = setUp({ saved: Array(200).fill({ blob: sha1Of("a") }) });
    options.files.set(contentPath(sha1Of("a")), Buffer.from("a"));
    const later = jest.fn();
    options.transfer.mockImplementation((_path, { body }) =>
      options.transfer.mock.calls.length > 64 ? later() : listOf(body()).then(() => new Response()),
    );
    expect(await concurrencyOf(later, () => restore(options))).toBe(128);
  });

  /** Returns the first line of each request, the notes, and the counts that are not 0. */
  async function restored(content: Parameters<typeof setUp>[0], more = {}) {
    const options = setUp(content);
    const lines: unknown[] = [];
    options.transfer.mockImplementation(async (_path, { body }) => {
      const line = JSON.parse((await body().next()).value);
      await settle();
      lines.push(line);
      return new Response();
    });
    const { snapshot: _name, changes_until: _time, ...counts } = await restore({ ...options, ...more });
    return {
      lines,
      notes: options.onNote.mock.calls.flat(),
      ...Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0)),
    };
  }

  test("sends an access key only on request, and only if the cluster lacks it", async () => {
    const saved = [{ accessKey: { name: "a" } }];
    expect(await restored({ saved })).toEqual({ lines: [], notes: ["left out the access key a; --keys restores it"] });
    const notes = ["the access key a returns"];
    expect(await restored({ saved }, { keys: true })).toEqual({ lines: saved, notes, restored: 1 });
    expect(await restored({ saved, names: saved }, { keys: true })).toEqual({ lines: [], notes: [] });
  });

  test.each([{ right: "admin" }, { buckets: ["docs"] }, { createdMs: 1 }])(
    "names a key that differs by %j, and one that the snapshot lacks",
    async (other) => {
      const saved = [{ accessKey: { name: "a" } }];
      const names = [{ accessKey: { name: "a", ...other } }, { accessKey: { name: "b" } }];
      expect(await restored({ saved, names }, { keys: true })).toEqual({
        lines: [],
        notes: [expect.stringContaining("key a differs"), expect.stringContaining("key b is not in the snapshot")],
      });
    },
  );

  const RETENTION = { byDefault: { mode: "COMPLIANCE", days: 30 } };
  test.each([
    [{ versioning: "Enabled" }, {}],
    [{ versioning: "Enabled", objectLock: {} }, {}],
    [{ tags: { own: "yes" } }, { tags: { own: "yes" } }],
  ])("gives a bucket that an init script set up with %j the saved settings that it lacks", async (own, kept) => {
    const settings = {
      ...DEFAULTS,
      createdMs: 1,
      versioning: "Enabled",
      objectLock: RETENTION,
      tags: { saved: "yes" },
    };
    const names = [{ bucket: "docs", settings: { createdMs: 2, ...own }, hasSettings: true }];
    const { lines } = await restored({ names, saved: [{ bucket: "docs", settings }] });
    expect(lines).toEqual([{ bucket: "docs", settings: { ...settings, ...kept } }]);
  });

  test("gives a bucket that was only created again its saved settings, but drops no Deny of its policy", async () => {
    const bucket = (settings: object) => [{ bucket: "docs", settings: { ...DEFAULTS, ...settings } }];
    const policy = (...ids: string[]) => forEverybody(...ids.map((id) => deny("GetObject", `docs/${id}`)));
    const former = { createdMs: 1, versioning: "Enabled", policy: policy("a", "b") };
    const saved = bucket(former);
    const into = (settings: object) =>
      restored({ saved, names: bucket(settings).map((line) => ({ ...line, hasSettings: true })) });
    expect(await into({ createdMs: 2 })).toEqual({ lines: saved, notes: [] });
    expect(await into({ createdMs: 2, policy: policy("a") })).toEqual({ lines: saved, notes: [] });
    expect(await into({ createdMs: 2, policy: policy("c") })).toEqual({
      lines: bucket({ ...former, policy: policy("a", "b", "c") }),
      notes: [expect.stringMatching(/^docs gets stricter access settings/)],
    });
    for (const changed of [{ createdMs: 1 }, { createdMs: 2, ttlSeconds: 9, policy: former.policy }])
      expect(await into(changed)).toMatchObject({ lines: [] });
    expect(await into({ createdMs: 2, ttlSeconds: 9 })).toMatchObject({
      lines: bucket({ createdMs: 2, ttlSeconds: 9, policy: former.policy }),
    });
  });

  test("replaces the settings of a bucket only on request, and otherwise keeps its quota", async () => {
    const bucket = (settings: object, more = {}) => [
      { bucket: "docs", settings: { ...DEFAULTS, ...settings }, ...more },
    ];
    const saved = bucket({ maxBytes: 4 });
    const names = [...bucket({ quotaBytes: 9 }, { hasSettings: true }), listed("a")];
    expect(await restored({ saved, names })).toEqual({
      lines: [],
      notes: [expect.stringMatching(/^docs keeps its settings/)],
    });
    const notes = [expect.stringMatching(/^docs gets its saved max_bytes 4/)];
    expect(await restored({ saved, names }, { replace: true })).toEqual({ lines: saved, notes });
    expect(await restored({ saved, names: bucket({ quotaBytes: 9 }, { hasSettings: false }) })).toEqual({
      lines: bucket({ maxBytes: 4, quotaBytes: 9 }),
      notes,
    });
    expect(await restored({ saved: [...bucket({ ttlSeconds: 1 }), savedFile("a")] })).toMatchObject({ expired: 1 });
  });

  test.each([
    [4, null, "unchanged"],
    [5, null, "newer"],
    [4, 99_000, "newer"],
  ])("takes a file of 4 bytes, saved with %i and the expiry %s, for %s", async (size, expiresMs, outcome) => {
    expect(await restored({ names: [listed("a")], saved: [savedFile("a", size, expiresMs)] })).toEqual({
      lines: [],
      notes: [],
      [outcome]: 1,
    });
  });

  test("sends an expired file on request, as if it was uploaded now", async () => {
    const saved = savedFile("ab", 4, 6);
    expect(await restored({ saved: [saved, savedFile("b")] }, { expired: true, place: "docs/a" })).toEqual({
      lines: [{ file: { ...saved.file, expiresMs: null, modifiedMs: 10_000, partBytes: [4] }, expected: "absent" }],
      notes: [],
      restored: 1,
    });
  });

  test("uses the snapshot before a damaged one, unless it would replace files", async () => {
    const options = setUp({});
    options.files.set(snapshotPath("2027-01-01T00-00-00.000Z"), Buffer.from("damaged"));
    expect(await restore(options)).toMatchObject({ snapshot: NAME, problems: 1 });
    expect(options.onProblem.mock.calls).toEqual([[expect.stringMatching(/; the one before it is used$/)]]);
    await expect(restore({ ...options, replace: true })).rejects.toThrow("choose another with --snapshot");
  });

  test("waits for its rate, knows why each attempt could not read, and reads the response", async () => {
    const options = setUp({ saved: [{ blob: sha1Of("a") }] });
    const response = new Response("stored");
    const errors: unknown[] = [];
    options.files.set(contentPath(sha1Of("a")), Buffer.from("a"));
    jest.spyOn(RateLimit.prototype, "take").mockRejectedValueOnce("stopped");
    options.transfer.mockImplementation(async (_path, { body, readError }) => {
      for (let i = 0; i < 2; i++) errors.push(await listOf(body()).then(readError, readError));
      return response;
    });
    await restore(options);
    expect(errors).toEqual(["stopped", null]);
    expect(response.bodyUsed).toBe(true);
  });
});
