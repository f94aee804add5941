import { CaskError } from "../../src/core/errors.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import type { FileVersion } from "../../src/metadata/object-version.ts";
import { Files } from "../../src/objects/objects.ts";
import { Steps } from "../conformance/steps.ts";
import { PUT_NOWHERE } from "../support/fakes/fake-put.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { streamOf, stub } from "../support/fakes/stub.ts";
import { agreementOf } from "../support/metadata/replicator.ts";

describe("the steps of a change", () => {
  const KEY = keyOfBytes(Buffer.from("a"));
  const FILE = { bucket: "docs", name: "a", type: null, headers: {}, metadata: {}, expiresMs: null };
  const VERSION = stub<FileVersion>({ ...FILE, id: "1", details: {} });
  const { signal } = new AbortController();

  const setFacts = (files: Files) => files.setFacts(async () => VERSION, { tags: {} });
  const publish = (files: Files) => files.uploads.publish({ expected: undefined, upload: async () => VERSION });

  function setUp() {
    const steps = new Steps();
    const table = {
      find: jest.fn().mockReturnValue(VERSION),
      version: () => VERSION,
      deletedVersion: () => VERSION,
      isHidden: jest.fn(),
      knownDeletion: jest.fn(),
      expired: () => ["1"],
      list: () => ({ files: [] }),
      listVersions: () => ({ files: [] }),
    };
    const clock = { exactMs: jest.fn().mockReturnValue(1), certainMs: () => 1 };
    const directory = {
      ...steps.slow({ add: null }),
      write: (name: string, ...args: unknown[]) =>
        steps.take(name, args, name === "publish" ? { row: { ...VERSION, details: "{}" } } : true),
      endFiles: (ids: string[]) => steps.take("endAll", [ids], undefined),
      newId: () => "1",
      find: jest.fn().mockReturnValue(null),
      table,
      clock,
    };
    const nodes = ["b", "c"].map((baseUrl) => ({ baseUrl, version: "0.2.0" }));
    const files = new Files(
      stub({
        clock: new ManualClock(),
        agreement: agreementOf(steps),
        directory,
        ...steps.instant("onRemoval"),
        buckets: {
          ...steps.slow({ set: null, remove: null }),
          ...steps.instant("checkQuota"),
          rule: () => ({ ttlSeconds: 1 }),
          isPublic: () => false,
          list: () => [],
          settings: () => ({}),
          history: () => ({}),
          allowedAcl: () => undefined,
          encrypts: () => false,
          hasVersioning: () => false,
        },
        put: { ...PUT_NOWHERE, ...steps.slow({ receive: PUT_NOWHERE.receive, store: PUT_NOWHERE.store }) },
        view: () => ({ nodes }),
      }),
    );
    return { steps, files, directory, nodes };
  }

  it.each<[string, (files: Files) => Promise<unknown>, string]>([
    ["deleteBlob", (files) => files.deletedBlobs.add(KEY), "catchUp add onRemoval spread"],
    ["allowBlob", (files) => files.deletedBlobs.allow(KEY), "catchUp hide spread"],
    ["purgeDeleted", (files) => files.history.purgeDeleted(), "catchUp correctPast add onRemoval spread"],
    ["setFacts", (files) => setFacts(files), "catchUp setFacts spread"],
    ["setBucket", (files) => files.bucketRequests.set("docs", { ttlSeconds: null }), "catchUp endAll set spread"],
    ["removeBucket", (files) => files.bucketRequests.remove("docs"), "catchUp endAll remove spread"],
    ["remove", (files) => files.remove("docs", "a"), "catchUp hide spread"],
    ["findDeleted of an expired file", (files) => files.findDeleted("docs", "a"), "catchUp endAll"],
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
    expect(await put()).toBe("catchUp+checkQuota+receive checkQuota store publish spread");
    expect(steps.args).toMatchObject({ checkQuota: [{ bucket: "docs", name: "a" }, 1], store: [{}, { signal }] });
    directory.clock.exactMs.mockImplementation(() => {
      throw new CaskError("DONT_KNOW", "");
    });
    expect(await put()).toBe("catchUp !DONT_KNOW (unfinished)");
  });

  it("abandon an upload whose bytes or condition fail, and close the source of a copy", async () => {
    const [{ steps, files }, close] = [setUp(), jest.fn()];
    steps.answer("decide", new CaskError("PRECONDITION_FAILED", ""));
    const copy = () =>
      steps.of(() =>
        files.writeOpened({ ...FILE, expected: "absent" }, stub({ kind: "stream", chunks: streamOf(), close }), {
          signal,
        }),
      );
    expect(await copy()).toMatch(/store decide abandon !PRECONDITION_FAILED$/);
    steps.answer("store", new Error("full"));
    expect(await copy()).toContain("store abandon !full");
    expect([close.mock.calls.length, steps.args["store"]?.[1]]).toEqual([2, { signal }]);
  });

  it("say why they can't be made", async () => {
    const { steps, files, directory } = setUp();
    steps.answer("publish", false).answer("setFacts", false);
    await expect(publish(files)).rejects.toMatchObject({ code: "INTERNAL" });
    directory.table.isHidden.mockReturnValue(true);
    await expect(publish(files)).rejects.toMatchObject({ code: "NAME_DELETED" });
    await expect(setFacts(files)).rejects.toThrow("replaced or deleted meanwhile");
    directory.find.mockReturnValue(VERSION);
    expect(await steps.of(() => files.findDeleted("docs", "a"))).toBe("catchUp spread !PRECONDITION_FAILED");
  });
});
