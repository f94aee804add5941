import { hash } from "node:crypto";
import { Keyring } from "../../../src/encryption/keyring.ts";
import { ABORTED, UNFINISHED } from "../../../src/metadata/object-version.ts";
import { MultipartUploads } from "../../../src/objects/multipart/multipart-uploads.ts";
import { restoreObject } from "../../../src/objects/restore.ts";
import { Uploads } from "../../../src/objects/uploads.ts";
import { Steps } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";
import { replicatorStub } from "../../support/metadata/replicator.ts";

const UPLOAD = {
  bucket: "docs",
  name: "a",
  state: "open",
  sizeBytes: UNFINISHED,
  details: { sha1: "", checksums: { mode: "m" } },
};
const FINISHED = { ...UPLOAD, state: "live", details: { parts: [{}] } };
const { signal } = new AbortController();

/** The upload "1" has so many parts of one byte. */
function setUp(partsCount = 1) {
  const steps = new Steps();
  const parts = Array.from({ length: partsCount }, (_, i) => ({
    name: `parts/1/${String(i + 1).padStart(5, "0")}`,
    sizeBytes: 1,
    details: { etag: "ab", parts: [] },
  }));
  const list = jest.fn((_bucket, { from, limit }) => ({
    files: parts.filter(({ name }) => name >= from).slice(0, limit),
    folders: [],
    next: null,
  }));
  const version = jest.fn().mockReturnValue(UPLOAD);
  const own = {
    metastore: {
      write: (name: string, ...args: unknown[]) => steps.take(name, args, { row: { details: "{}" } }),
      newId: () => "1",
      clock: { wallMs: () => 0 },
      table: { version, list, uploads: () => [], knownDeletion: jest.fn() },
    },
    replicator: replicatorStub(steps),
  };
  const objects = {
    ...steps.slow({ writeOpened: {} }),
    uploads: Object.assign(new Uploads(stub({ ...own, buckets: { hasVersioning: () => false } })), {
      ...steps.slow({ write: {} }),
      modifiedMs: () => 0,
      aclOf: jest.fn(),
    }),
    buckets: steps.instant("checkQuota"),
    keyring: new Keyring(),
    keySelector: { choose: jest.fn(), assertOptional: jest.fn() },
    content: () => steps.slow({ openRange: {} }),
  };
  const uploads = new MultipartUploads(stub({ ...own, objects }));
  const complete = (number = 1, expected?: string) =>
    uploads.complete({ id: "1", parts: [{ number, etag: "ab" }], expected, check: async () => ({ sum: "s" }) });
  return { steps, uploads, version, list, complete };
}

test.each<[string, (uploads: MultipartUploads) => Promise<unknown>, string]>([
  ["begin", (uploads) => uploads.begin(stub(UPLOAD)), "begin spread"],
  ["begin in an invalid bucket", (uploads) => uploads.begin(stub({ ...UPLOAD, bucket: "A" })), "!BAD_REQUEST"],
  ["begin without a name", (uploads) => uploads.begin(stub({ ...UPLOAD, name: "" })), "!BAD_REQUEST"],
  ["list", (uploads) => uploads.list("docs"), "catchUp"],
  ["part 10,001", (uploads) => uploads.putPart({ id: "1", number: 10_001 }, stub({})), "!BAD_REQUEST"],
  ["part 1.5", (uploads) => uploads.putPart({ id: "1", number: 1.5 }, stub({})), "!BAD_REQUEST"],
  ["a restored part", (uploads) => uploads.putPart({ id: "1", number: 1, isRestored: true }, stub({})), "write"],
])("%s waits for each of its steps", async (_what, work, expected) => {
  const { steps, uploads } = setUp();
  expect(await steps.answer("endParts", false, true).of(() => work(uploads))).toBe(expected);
});

test("an abort looks for completions when its change is settled, and then ends the parts", async () => {
  const { steps, uploads, version } = setUp(0);
  version.mockReturnValue({ ...UPLOAD, sizeBytes: ABORTED });
  expect(await steps.answer("endParts", false, true).of(() => uploads.abort("1"))).toBe(
    "abandon spread catchUp spread endParts endParts spread",
  );
});

test("a part needs room in the quota, and a copied one has the size of its range", async () => {
  const { steps, uploads } = setUp();
  await uploads.putPart({ id: "1", number: 10_000 }, stub({}), signal);
  await uploads.copyPart(stub({ id: "1", number: 1, source: {}, range: { start: 2, end: 4 } }), signal);
  expect(steps.args).toMatchObject({
    checkQuota: [UPLOAD, 0],
    write: [{ name: "parts/1/10000" }, {}, signal],
    writeOpened: [{ name: "parts/1/00001" }, { sizeBytes: 3 }, { signal }],
  });
  expect(uploads.parts("1")).toMatchObject([{ number: 1 }]);
});

test("the parts are read in steps of 500, and end after the object is published", async () => {
  const { steps, complete, list } = setUp(501);
  steps.answer("catchUp", ["b"]);
  expect(await steps.of(() => complete(501))).toBe("catchUp checkQuota finish publish spread endParts");
  expect(list.mock.calls.map(([, { from }]) => from)).toEqual(["parts/1/00001", "parts/1/00501"]);
  expect(steps.args).toMatchObject({
    finish: ["1", { sizeBytes: 1, details: expect.stringContaining(`${hash("md5", Buffer.of(0xab))}-1`) }],
    publish: ["1"],
  });
});

test("a multipart upload that could not be published is unfinished again, unlike a single PUT", async () => {
  const { steps, uploads, complete, version } = setUp();
  await complete();
  const details = JSON.parse((steps.args["finish"] as [string, { details: string }])[1].details);
  version.mockReturnValue({ ...UPLOAD, sizeBytes: 1, details });
  expect(await uploads.find("1")).toMatchObject(UPLOAD);
  version.mockReturnValue({ ...UPLOAD, sizeBytes: 1, details: { sha1: "ab" } });
  for (const work of [() => uploads.abort("1"), () => uploads.copyPart(stub({ id: "1" }), signal)])
    expect(await steps.of(work)).toBe("spread !NOT_FOUND");
});

test("an upload or part that silent nodes may know is not called missing", async () => {
  const { steps, uploads, complete, version } = setUp();
  steps.answer("catchUp", ["b", "c"]);
  await expect(complete(2)).rejects.toThrow("may know part 2: b, c");
  version.mockReturnValue(null);
  await expect(uploads.find("1")).rejects.toThrow(": b, c");
});

test.each([
  [FINISHED, undefined, "spread endParts"],
  [FINISHED, "absent", "spread endParts"],
  [{ ...FINISHED, details: { parts: [] } }, undefined, "spread !NOT_FOUND"],
  [{ ...FINISHED, state: "gone" }, undefined, "catchUp spread !NOT_FOUND"],
])("an upload that a peer has ended succeeds only if it became an object (%#)", async (later, expected, rest) => {
  const { steps, complete, version } = setUp();
  version.mockReturnValueOnce(UPLOAD).mockReturnValue(later);
  expect(await steps.answer("finish", false).of(() => complete(1, expected))).toBe(`catchUp checkQuota finish ${rest}`);
  expect(steps.args["spread"]).toEqual([expected && "majority"]);
});

test("a completion that has waited too long for an earlier one is not made, and the next one is", async () => {
  const clock = new ManualClock();
  const uploads = new MultipartUploads(stub({ clock }));
  const [first, later] = [Promise.withResolvers<string>(), jest.fn(async () => "later")];
  const results = [() => first.promise, later].map((complete) =>
    uploads.inTurn("1", complete).catch(({ code }) => code),
  );
  await clock.advance(1);
  await clock.advance(20_000);
  expect(await results[1]).toBe("DONT_KNOW");
  results.push(uploads.inTurn("1", later));
  expect(later).not.toHaveBeenCalled();
  first.resolve("first");
  expect([await results[0], await results[2], later.mock.calls.length]).toEqual(["first", "later", 1]);
});

describe("an object from a backup", () => {
  function restore(steps: Steps, file: object) {
    const store = (_file: unknown, { complete }: { complete(): Promise<void> }) =>
      complete().then(() => ({ details: {} }));
    const parts = steps.slow({
      put: store,
      begin: "1",
      putPart: store,
      complete: null,
      abort: new Error("ignored"),
      end: null,
    });
    return steps.of(() =>
      restoreObject(
        stub(file),
        stub({ ...parts, take: jest.fn() }),
        stub({ objects: { ...parts, buckets: { hasVersioning: () => false } }, multipart: parts, signal }),
      ),
    );
  }

  test("has one part if it has a hash", async () => {
    const steps = new Steps();
    for (const partBytes of [[], [1, 1]]) expect(await restore(steps, { sha1: "ab", partBytes })).toBe("!BAD_REQUEST");
    expect([await restore(steps, { sha1: "ab", partBytes: [1] }), steps.args["put"]?.[2]]).toEqual(["put end", signal]);
  });

  test("ends with its last part, and is aborted if it can't be completed", async () => {
    const steps = new Steps().answer("complete", new Error("full"));
    expect(await restore(steps, { sha1: "", partBytes: [1, 1] })).toBe(
      "begin putPart putPart end complete abort !full",
    );
    expect(steps.args["putPart"]).toMatchObject([{ number: 2, isRestored: true }, {}, signal]);
  });
});

test("an upload that another node completed before this one fetched its changes succeeds", async () => {
  const { steps, complete, version } = setUp();
  version.mockReturnValue(FINISHED);
  expect([await steps.of(() => complete()), steps.result]).toEqual([expect.stringMatching(/endParts$/), FINISHED]);
});
