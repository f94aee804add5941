import { whileAnnounced } from "../../../src/cli/backup/announcement.ts";
import { backUp } from "../../../src/cli/backup/back-up.ts";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { ClusterLists } from "../../../src/cli/backup/cluster-lists.ts";
import type { Listed } from "../../../src/cli/backup/listing.ts";
import { restore } from "../../../src/cli/backup/restore.ts";
import { CurrentSettings } from "../../../src/cli/backup/restoring/current-settings.ts";
import { snapshotPath } from "../../../src/cli/backup/snapshot.ts";
import { FolderTarget } from "../../../src/cli/backup/targets/folder-target.ts";
import { weightOfSize } from "../../../src/cli/backup/transfer-weight.ts";
import type { Cask } from "../../../src/client/cask-on-node.ts";
import { inOrder } from "../../../src/core/async/concurrently.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { hexOf, keyOfBytes } from "../../../src/core/key.ts";
import { DEFAULTS } from "../../../src/model/buckets/settings.ts";
import { nameFound } from "../../support/backup/find.ts";
import { JumpingClock } from "../../support/fakes/jumping-clock.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { isPending, streamOf, stub } from "../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

describe("the announcement of a backup", () => {
  function begin(answer: () => Promise<unknown>) {
    const clock = new ManualClock();
    const states: string[] = [];
    const onNote = jest.fn();
    const json = async (_path: string, { body }: { body: () => Blob }) => {
      states.push(JSON.parse(await body().text()).state);
      return answer();
    };
    const work = Promise.withResolvers<{ problems: number }>();
    return {
      clock,
      states,
      onNote,
      work,
      done: whileAnnounced({ cask: stub({ requests: { json } }), clock, onNote }, () => work.promise),
    };
  }

  test("is renewed each minute, and its end is never overtaken by a renewal", async () => {
    const slow = Promise.withResolvers<void>();
    const { clock, states, work, done } = begin(jest.fn().mockResolvedValueOnce({}).mockReturnValue(slow.promise));
    await clock.advance(60_000);
    work.reject(new Error("broken"));
    await settle();
    expect(states).toEqual(["running", "running"]);
    slow.resolve();
    await expect(done).rejects.toThrow("broken");
    expect(states.at(-1)).toBe("failed");
    expect(clock.pendingTimers).toBe(0);
  });

  test("may fail on full disks", async () => {
    const { clock, work, done, onNote } = begin(() => Promise.reject(new CaskError("NO_SPACE", "full")));
    await clock.advance(60_000);
    work.resolve({ problems: 0 });
    await done;
    expect(onNote.mock.calls).toEqual(Array(3).fill(["the cluster did not record this backup: full"]));
  });

  test.each(["FORBIDDEN", "PEER_FAILED"] as const)("ends the backup after %s", async (code) => {
    await expect(begin(() => Promise.reject(new CaskError(code, ""))).done).rejects.toMatchObject({ code });
  });
});

test("fewer large files are copied at a time, and a failure waits for those that have begun", async () => {
  const begun: PromiseWithResolvers<void>[] = [];
  const work = () => {
    begun.push(Promise.withResolvers());
    return begun.at(-1)!.promise;
  };
  const first = inOrder(streamOf(2 ** 18 + 1, 2 ** 18, 1, 1), 6, work, weightOfSize).next();
  await settle();
  expect(begun).toHaveLength(3);
  begun[0]?.reject(new Error("broken"));
  expect(await isPending(first)).toBe(true);
  for (const { resolve } of begun) resolve();
  await expect(first).rejects.toThrow("broken");
});

const listOf = (...lines: object[]) => new Response(lines.map((line) => `${JSON.stringify(line)}\n`).join(""));

test.each([
  [() => listOf({ keys: [] }), "ended early", 6_000],
  [() => listOf({ error: "a node is down" }), "a node is down", 6_000],
  [() => null, "is it a cask node?", 0],
])("an incomplete list is requested four times if that may help (%#)", async (send, message, waitedMs) => {
  const clock = new JumpingClock();
  await expect(ClusterLists.use(stub({ requests: { send, clock } }), (lists) => lists.blobs())).rejects.toThrow(
    message,
  );
  expect(clock.jumpedMs).toBe(waitedMs);
});

describe("with a file and a blob", () => {
  const FILE = keyOfBytes(Buffer.from("file"));
  const BLOB = keyOfBytes(Buffer.from("a blob"));
  const details = { sha1: hexOf(FILE), modifiedMs: 5, parts: [{ key: FILE, sizeBytes: 4 }] };
  const file = { id: "1", bucket: "docs", name: "a", expiresMs: null, sizeBytes: 4, details };
  type Transfer = (content: string, request?: { body?: () => AsyncIterable<Uint8Array> }) => Promise<Response | null>;

  function cluster(names: object[], keys: string[], transfer: Transfer, nowMs = Date.now()): Cask {
    const send: Transfer = async (path, request) => {
      if (path === "/backup/?blobs") return listOf({ keys }, { done: true });
      if (path === "/files-lost/") return listOf({ done: true });
      return path === "/backup/?versions&bans&position"
        ? listOf(...names, { done: true })
        : transfer(path.includes(BLOB) ? "a blob" : "file", request);
    };
    return stub({
      requests: {
        send,
        json: async () => ({ time_ms: nowMs, volumes: [], has_web_identities: false }),
        clock: new ManualClock(),
      },
    });
  }

  async function saved(transfer: Transfer = async (content) => new Response(content)) {
    const options = {
      target: new FolderTarget(await folders.make()),
      bytesPerSecond: 1e12,
      onProblem: jest.fn(),
      onProgress: jest.fn(),
    };
    return { ...options, result: await backUp({ ...options, cask: cluster([{ file }], [FILE, BLOB], transfer) }) };
  }

  test("a backup, its check and a restore report their progress", async () => {
    const options = await saved();
    const progress = () => options.onProgress.mock.calls.splice(0).flat();
    expect(options.result).toMatchObject({ files: 1, blobs: 1, sent: 2, sentBytes: 10, problems: 0 });
    expect(progress()).toEqual([4, 10]);
    expect(await checkBackup(options)).toMatchObject({ contents: 2, bytes: 10, problems: 0 });
    expect(progress().at(-1)).toBe(10);
    let sent = "";
    const older = { ...file, details: { sha1: "older", modifiedMs: 4 } };
    const cask = cluster([{ file: older }], [], async (_content, request) => {
      for await (const chunk of request!.body!()) sent += Buffer.from(chunk);
      return new Response();
    });
    expect(await restore({ ...options, cask })).toMatchObject({
      restored: 2,
      unchanged: 0,
      newer: 0,
      expired: 0,
      problems: 0,
    });
    expect(sent).toContain('"expected":"older"');
    expect(progress().at(-1)).toBe(10);
  });

  test("a backup names what it can't read, and ends after other errors", async () => {
    const { result, onProblem } = await saved(() => Promise.reject(new CaskError("DONT_KNOW", "lost")));
    expect(result).toMatchObject({ files: 0, blobs: 0, problems: 2 });
    expect(onProblem.mock.calls.flat()).toEqual(["docs/a: lost", `${BLOB}: lost`]);
    expect((await saved(async () => null)).result).toMatchObject({ files: 0, blobs: 0, problems: 1 });
    await expect(saved(() => Promise.reject(new CaskError("PEER_FAILED", "down")))).rejects.toThrow("down");
  });

  test.each([
    ["PRECONDITION_FAILED", { newer: 2 }],
    ["TOO_LARGE", { problems: 2 }],
    ["FORBIDDEN", { code: "FORBIDDEN" }],
    ["UNAUTHORIZED", { code: "UNAUTHORIZED" }],
    ["PEER_FAILED", { code: "PEER_FAILED" }],
  ] as const)("a restore that gets %s ends with %j", async (code, expected) => {
    const cask = cluster([], [], () => Promise.reject(new CaskError(code, "")));
    expect(await restore({ ...(await saved()), cask }).catch((error) => error)).toMatchObject(expected);
  });

  test.each([
    [false, { newer: 1, restored: 0 }],
    [true, { newer: 0, restored: 1 }],
  ])("another file with the same time is replaced only on request: %s", async (replace, counts) => {
    const cask = cluster(
      [{ file: { ...file, details: { ...details, sha1: "other" } } }],
      [BLOB],
      async () => new Response(),
    );
    expect(await restore({ ...(await saved()), cask, replace })).toMatchObject({ ...counts, unchanged: 1 });
  });

  test.each([
    [1_004, []],
    [1_005, ["would expire at once: docs/a"]],
  ])("a restore at %i ms notes %j", async (nowMs, notes) => {
    const cask = cluster([{ bucket: "docs", settings: { ttlSeconds: 1 } }], [], async () => new Response(), nowMs);
    const onNote = jest.fn();
    const result = await restore({ ...(await saved()), cask, onNote, place: "docs", clock: new ManualClock(nowMs) });
    expect([result.expired, result.restored, onNote.mock.calls.flat()]).toEqual([
      notes.length,
      1 - notes.length,
      notes,
    ]);
  });

  test("a restore says why a node did not take something", async () => {
    const options = await saved();
    const result = await restore({ ...options, cask: cluster([], [], async () => null) });
    expect(result).toMatchObject({ problems: 1, deleted: 1 });
    expect(options.onProblem.mock.calls.flat().sort()).toEqual([
      "docs/a: the server has no /backup/: is it a cask node?",
    ]);
  });

  test("a backup waits a quarter of an hour for a removal, and says so once", async () => {
    const clock = new JumpingClock();
    const onNote = jest.fn();
    const lock = Buffer.from(JSON.stringify({ purpose: "removal", renewedMs: clock.wallMs() }));
    const target = {
      put: jest.fn(),
      delete: async () => undefined,
      list: () => streamOf("locks/a.json"),
      get: async () => streamOf(lock),
    };
    await expect(backUp(stub({ cask: cluster([], [], jest.fn()), target, clock, onNote }))).rejects.toMatchObject({
      code: "PRECONDITION_FAILED",
    });
    expect(clock.jumpedMs).toBe(902_000);
    expect(onNote.mock.calls).toEqual([[expect.stringContaining("waiting, because an erasure or a removal")]]);
  });

  test("a damaged or unknown snapshot is reported", async () => {
    const { result, ...options } = await saved();
    await options.target.put(snapshotPath(result.snapshot), streamOf(Buffer.from("damaged")));
    expect(await checkBackup(options)).toMatchObject({ contents: 0, problems: 1 });
    await expect(nameFound(options.target, "")).rejects.toMatchObject({ code: "CORRUPT" });
    await expect(nameFound(options.target, "1999")).rejects.toThrow(`The latest: ${result.snapshot}`);
  });
});

test.each([
  [{ maxBytes: 30 }, true],
  [{ maxBytes: 29 }, false],
  [{ ttlSeconds: 9 }, true],
  [{ ttlSeconds: 8 }, false],
])("the rule %j is restored only if it deletes no file: %s", async (rule, isRestored) => {
  const line = (modifiedMs: number, expiresMs: number | null) =>
    stub<Listed>({
      kind: "current",
      file: { bucket: "docs", name: "a", sizeBytes: 10, expiresMs, details: { modifiedMs } },
    });
  const current = await CurrentSettings.read(streamOf(line(2_000, null), line(5_000, null), line(0, 99_000)));
  const settings = { ...DEFAULTS, ...rule };
  const onNote = jest.fn();
  expect(current.choose("docs", settings, { replace: false, nowMs: 10_000, onNote })).toEqual(
    isRestored ? settings : DEFAULTS,
  );
  expect(onNote).toHaveBeenCalledTimes(isRestored ? 0 : 1);
});
