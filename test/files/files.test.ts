import type { ClusterView } from "../../src/cluster/cluster-view.ts";
import { CaskError } from "../../src/core/errors.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import { silentLogger } from "../../src/core/log.ts";
import { SystemRandom } from "../../src/core/random.ts";
import { Replication } from "../../src/files/agreement/replication.ts";
import { Buckets } from "../../src/files/buckets.ts";
import { Directory } from "../../src/files/directory/directory.ts";
import type { FileVersion } from "../../src/files/file-version.ts";
import { Files } from "../../src/files/files.ts";
import { Steps } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { streamOf, stub } from "../support/fakes/stub.ts";
import { withAgreement } from "../support/files/agreement.ts";

it("does not acknowledge the deletion of a file that only silent nodes may know", async () => {
  const parts = { clock: new ManualClock(), random: new SystemRandom(), log: silentLogger() };
  const directory = await Directory.open({ path: ":memory:", ...parts });
  // A node with a new disk that has not met the others yet.
  const nodes = [{ uuid: "a", baseUrl: "a", live: true }];
  const view = () => ({ self: "a", nodes, joined: false, leastReplicas: 2, writeQuorum: 2 }) as unknown as ClusterView;
  const unused = { put: {} as never, elsewhere: {} as never, get: {} as never, onRemoval: () => undefined };
  const replication = new Replication({ directory, view, ...unused, ...parts });
  const files = new Files(
    withAgreement({ directory, buckets: new Buckets(directory), replication, view, ...unused, ...parts }),
  );
  await expect(files.remove("docs", "a")).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
});

describe("the steps of a change", () => {
  const KEY = keyOfBytes(Buffer.from("a"));
  const FILE = { bucket: "docs", name: "a", type: null, headers: {}, metadata: {}, expiresMs: null };
  const VERSION = stub<FileVersion>({ ...FILE, id: "1", details: {} });
  const { signal } = new AbortController();

  const setFacts = (files: Files) => files.setFacts(async () => VERSION, { tags: {} });
  const publish = (files: Files) =>
    files.publish({ needs: "nothing", expected: undefined, upload: async () => VERSION });

  function setUp() {
    const steps = new Steps();
    const table = {
      find: jest.fn().mockReturnValue(VERSION),
      version: () => VERSION,
      deletedVersion: () => VERSION,
      isHidden: jest.fn(),
      expired: () => ["1"],
    };
    const clock = { newMs: jest.fn().mockReturnValue(1), certainMs: () => 1 };
    const directory = {
      ...steps.slow({ add: null }),
      write: (name: string, ...args: unknown[]) => steps.take(name, args, true),
      newId: () => "1",
      find: jest.fn().mockReturnValue(null),
      table,
      clock,
    };
    const nodes = ["b", "c"].map((baseUrl) => ({ baseUrl, version: "0.2.0" }));
    const conditional = { make: jest.fn() };
    const files = new Files(
      stub(
        withAgreement({
          clock: new ManualClock(),
          conditional,
          directory,
          ...steps.instant("onRemoval"),
          buckets: {
            ...steps.slow({ set: null, remove: null }),
            ...steps.instant("checkQuota"),
            rule: () => ({ ttlSeconds: 1 }),
            isPublic: () => false,
          },
          replication: {
            ...steps.slow({
              readyForChanges: null,
              catchUp: [],
              fetchInTime: null,
              spread: { copies: 2, needed: 2, confirmed: ["b"] },
            }),
          },
          put: steps.slow({ put: { success: true, copies: [] } }),
          view: () => ({ nodes, writeQuorum: 2 }),
        }),
      ),
    );
    return { steps, files, directory, nodes, conditional };
  }

  it.each<[string, (files: Files) => Promise<unknown>, string]>([
    ["deleteBlob", (files) => files.deletedBlobs.add(KEY), "catchUp add onRemoval spread"],
    ["allowBlob", (files) => files.deletedBlobs.allow(KEY), "catchUp hide spread"],
    ["purgeDeleted", (files) => files.purgeDeleted(), "catchUp add onRemoval spread"],
    ["setFacts", (files) => setFacts(files), "catchUp setFacts spread"],
    ["setBucket", (files) => files.bucketRequests.set("docs", { ttlSeconds: null }), "catchUp endAll set spread"],
    ["removeBucket", (files) => files.bucketRequests.remove("docs"), "catchUp endAll remove spread"],
    ["remove", (files) => files.remove("docs", "a"), "readyForChanges catchUp remove spread"],
    ["findDeleted of an expired file", (files) => files.findDeleted("docs", "a"), "catchUp end"],
  ])("wait for each other in %s", async (_name, change, expected) => {
    const { steps, files } = setUp();
    expect(await steps.of(() => change(files))).toBe(expected);
  });

  it("do not begin with an invalid bucket or name", async () => {
    const { steps, files } = setUp();
    for (const change of [
      () => files.put({ ...FILE, bucket: "A" }, stub({})),
      () => files.put({ ...FILE, name: "" }, stub({})),
      () => files.remove("A", "a"),
      () => files.remove("docs", ""),
      () => files.findDeleted("A", "a"),
      () => files.list("A", { limit: 1 }),
    ])
      expect(await steps.of(change)).toBe("!BAD_REQUEST");
  });

  it("check the quota and the time before the body is read", async () => {
    const { steps, files, directory } = setUp();
    const put = () => steps.of(() => files.put(FILE, stub({}), signal));
    expect(await put()).toBe("readyForChanges catchUp+checkQuota+put publish spread");
    expect([steps.args["checkQuota"], steps.args["put"]?.[1]]).toEqual([[{ bucket: "docs", name: "a" }, 0], signal]);
    directory.clock.newMs.mockReturnValue(null);
    expect(await put()).toBe("readyForChanges catchUp !DONT_KNOW (unfinished)");
  });

  it("ask the nodes that confirm it for 10 s, if one was silent before", async () => {
    const { steps, files } = setUp();
    steps.answer("catchUp", ["b"]);
    expect(await steps.of(() => files.put(FILE, stub({})))).toMatch(/ publish spread fetchInTime$/);
    expect(await steps.of(() => files.remove("docs", "a"))).toBe(
      "readyForChanges catchUp hide spread fetchInTime catchUp hide spread",
    );
    expect([steps.result, steps.args["fetchInTime"]]).toEqual([true, ["b", 10_000]]);
    steps.answer("fetchInTime", new Error("silent"));
    await expect(files.remove("docs", "a")).rejects.toMatchObject({ code: "DONT_KNOW", cause: { message: "silent" } });
  });

  it("abandon an upload whose bytes or condition fail, and close the source of a copy", async () => {
    const [{ steps, files, conditional }, close] = [setUp(), jest.fn()];
    conditional.make.mockRejectedValue(new CaskError("PRECONDITION_FAILED", ""));
    const copy = () =>
      steps.of(() =>
        files.writeOpened({ ...FILE, expected: "absent" }, stub({ kind: "stream", chunks: streamOf(), close }), {
          signal,
        }),
      );
    expect(await copy()).toMatch(/put abandon !PRECONDITION_FAILED$/);
    steps.answer("put", new Error("full"));
    expect(await copy()).toContain("put abandon !full");
    expect([close.mock.calls.length, steps.args["put"]?.[1]]).toEqual([2, signal]);
  });

  it("say why they can't be made", async () => {
    const { steps, files, directory, nodes } = setUp();
    steps.answer("publish", false).answer("setFacts", false);
    await expect(publish(files)).rejects.toMatchObject({ code: "INTERNAL" });
    directory.table.isHidden.mockReturnValue(true);
    await expect(publish(files)).rejects.toMatchObject({ code: "NAME_DELETED" });
    await expect(setFacts(files)).rejects.toThrow("replaced or deleted meanwhile");
    directory.find.mockReturnValue(VERSION);
    expect(await steps.of(() => files.findDeleted("docs", "a"))).toBe("catchUp spread !PRECONDITION_FAILED");
    steps.answer("spread", { copies: 1, needed: 3, failures: ["b", "c"] });
    await expect(files.purgeDeleted()).rejects.toThrow(
      "1 nodes noted the change, 3 are needed (CASK_WRITE_QUORUM): b; c",
    );
    for (const node of nodes) node.version = "";
    await expect(setFacts(files)).rejects.toThrow("undo the change: upgrade them first: b, c");
    await expect(files.bucketRequests.set("docs", { quotaBytes: 1 })).rejects.toThrow("ignore the quota");
  });
});
