// What the judge for races does not reach: a missing majority, and a node that crashes during a request.

import type { ObjectVersion } from "../../../src/model/metadata/object-version.ts";
import { FENCE_MS, FENCES } from "../../../src/model/metadata/store/bucket-fence.ts";
import { changeAttributes } from "../../../src/model/objects/attribute-changes.ts";
import { stub } from "../../support/fakes/stub.ts";
import { bodyOf, OBJECT, type ObjectNode, openObjectNodes } from "../../support/metadata/object-nodes.ts";

/** Two nodes that each accept writes alone, and can't reach each other. Both have the object. */
async function openDividedCluster() {
  const nodes = await openObjectNodes({ quorum: 1 });
  const { a, network, finish, partition } = nodes;
  await finish(a.put("old"));
  await partition();
  const reunite = async () => {
    network.apart = "";
    for (let count = 0; count < 3; count++) await finish(network.round());
  };
  return { ...nodes, reunite };
}

function edit(node: ObjectNode) {
  return node.put("old", { type: "text/plain", edits: node.current() ?? undefined });
}

describe("without a majority, a copy onto itself", () => {
  test("succeeds, and stays current", async () => {
    const { a, b, finish, reunite } = await openDividedCluster();
    await finish(edit(a));
    await reunite();
    expect(b.current()?.details.type).toBe("text/plain");
  });

  test("does not undo an earlier overwrite that its node has missed", async () => {
    const { a, b, clock, finish, reunite } = await openDividedCluster();
    await finish(b.put("new"));
    await clock.advance(1_000); // by the clock alone, the copy would win
    await finish(edit(a));
    await reunite();
    expect(await a.textOf(a.current())).toBe("new");
  });

  test("does not undo an earlier deletion that its node has missed", async () => {
    const { a, b, clock, finish, reunite } = await openDividedCluster();
    await finish(b.objects.remove("docs", "a"));
    await clock.advance(1_000); // by the clock alone, the copy would win
    await finish(edit(a));
    await reunite();
    expect(a.current()).toBeNull();
  });

  test("is refused if its own node has replaced the source", async () => {
    const { a, finish } = await openDividedCluster();
    const source = a.current() ?? undefined;
    await finish(a.put("new"));
    await expect(finish(a.put("old", { edits: source }))).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
    expect(await a.textOf(a.current())).toBe("new");
  });
});

test.each([
  { cluster: "with a decider", quorum: 2 },
  { cluster: "without a majority", quorum: 1 },
])("a copy onto itself gets the tags that change while its data is stored, $cluster", async ({ quorum }) => {
  const { a, b, finish, partition } = await openObjectNodes({ quorum });
  await finish(a.put("old"));
  if (quorum === 1) await partition();
  const source = a.current() as ObjectVersion;
  const tags = { scanned: "yes" };
  const afterBarrier = async () => {
    await a.metastore.write("setAttributes", source.id, { tags }, true);
    if (quorum === 2) await a.replicator.settle();
  };
  const inherits = { tags: source.publication.atMs };
  await finish(a.put("old", { type: "text/plain", edits: source, inherits, afterBarrier }));
  expect((quorum === 2 ? b : a).current()?.details).toMatchObject({ type: "text/plain", tags });
});

test("private is stored again although it looks set, so that an older public-read can't win when it arrives", async () => {
  const { a, b, clock, network, finish, withoutA } = await openObjectNodes();
  await finish(a.put("secret", { acl: "private" }));
  const { id } = a.current() as ObjectVersion;
  // Node b has stored the change, but has told nobody.
  await withoutA(() => b.metastore.write("setAttributes", id, { acl: "public-read" }, true));
  await clock.advance(1_000);
  const write = ({ store }: { store: (known: object) => Promise<void> }) => store({ silent: [] });
  const find = async () => a.current() as ObjectVersion;
  const services = stub({ metastore: a.metastore, replicator: { write }, keyring: { ids: [] }, clock });
  expect((await find()).details.acl).toBe("private");
  await changeAttributes(services as never, { find, attributes: { acl: "private" }, isById: false });
  await network.round();
  expect([a, b].map((node) => node.current()?.details.acl)).toEqual(["private", "private"]);
});

describe("the deletion of a bucket", () => {
  async function openBucket() {
    const nodes = await openObjectNodes({ names: "abc" });
    await nodes.finish(nodes.a.objects.bucketRequests.create("docs", { acl: "public-read" }));
    return nodes;
  }

  test("works while a node is down", async () => {
    const { a, finish, partition } = await openBucket();
    await partition();
    await finish(a.objects.bucketRequests.remove("docs"));
    expect(a.objects.buckets.exists("docs")).toBe(false);
  });

  test("refuses uploads, multipart uploads and settings on every node until it has ended", async () => {
    const { a, b, finish } = await openBucket();
    const refused = { code: "DONT_KNOW", message: expect.stringContaining("deleting docs") };
    const meanwhile = async () => {
      await expect(b.put("late")).rejects.toMatchObject(refused);
      await expect(b.multipart.begin(OBJECT)).rejects.toMatchObject(refused);
      await expect(b.objects.bucketRequests.set("docs", { tags: {} })).rejects.toMatchObject(refused);
    };
    await finish(a.objects.bucketRequests.remove("docs", [], meanwhile));
    expect(b.objects.buckets.exists("docs")).toBe(false);
    await finish(b.put("in a new bucket"));
    expect(await a.textOf(a.current())).toBe("in a new bucket");
  });

  test("finds an object that a peer has published but not announced, and then lets uploads go on", async () => {
    const { a, b, finish } = await openBucket();
    const upload = { id: b.metastore.newId(), object: OBJECT };
    const { row } = await finish(b.objects.uploads.store(upload, bodyOf("unannounced")));
    await finish(b.metastore.write("publish", row.id));
    await expect(finish(a.objects.bucketRequests.remove("docs"))).rejects.toMatchObject({
      code: "PRECONDITION_FAILED",
    });
    expect(b.objects.buckets.settings("docs").acl).toBe("public-read");
    await finish(b.put("next"));
  });

  test.each([
    ["refuses an upload that began later, but had not heard of it", () => "", false],
    ["lets an upload through that has heard of it", (node: ObjectNode) => node.objects.uploads.followed("docs"), true],
  ])("%s", async (_name, follows, isPublished) => {
    const { a, b, finish } = await openBucket();
    await finish(a.objects.bucketRequests.remove("docs"));
    const upload = { id: b.metastore.newId(), object: OBJECT, follows: follows(b) };
    const { row } = await finish(b.objects.uploads.store(upload, bodyOf("late")));
    await finish(b.metastore.write("publish", row.id));
    expect(b.current()?.id === row.id).toBe(isPublished);
  });

  test("that a crash has interrupted blocks uploads only for a while", async () => {
    const { a, clock, finish } = await openBucket();
    await finish(a.metastore.records.put(FENCES, `docs/${a.metastore.newId()}`, {}));
    await expect(finish(a.put("early"))).rejects.toMatchObject({ code: "DONT_KNOW" });
    await clock.advance(FENCE_MS);
    await finish(a.put("late"));
    await finish(a.objects.remove("docs", "a"));
    await finish(a.objects.bucketRequests.remove("docs"));
    expect(a.metastore.records.list(FENCES)).toEqual([]);
  });
});
