import { keyOfBytes } from "../../../../src/core/key.ts";
import { DAY_MS } from "../../../../src/core/limits.ts";
import { DEFAULTS } from "../../../../src/model/buckets/settings.ts";
import { importedId } from "../../../../src/model/metadata/foreign-ids.ts";
import { idAt } from "../../../../src/model/metadata/store/order.ts";
import { restoreVersion } from "../../../../src/model/objects/restore.ts";
import { streamOf, stub } from "../../../support/fakes/stub.ts";
import { OBJECT, type ObjectNode, openObjectNodes } from "../../../support/metadata/object-nodes.ts";

const { signal } = new AbortController();
const { bucket } = OBJECT;
const SHA1 = keyOfBytes(Buffer.from("x")).slice("sha1:".length);
const BODY = { take: () => streamOf(Buffer.from("x")), end: async () => undefined };
const ID = importedId(OBJECT, "foreign");

/** Node b has stored and deleted the version `ID` while its ids were a year ahead. */
async function deletedWithFutureNonce(how: "restore" | "import") {
  const nodes = await openObjectNodes();
  const { a, b, clock, finish } = nodes;
  await finish(a.objects.importedBuckets.open({ bucket, source: "source", wanted: DEFAULTS, isDryRun: false }));
  await finish(a.objects.importedBuckets.set(bucket, "versioning", { ...DEFAULTS, versioning: "Enabled" }, false));

  function store(node: ObjectNode) {
    const placer = how === "import" ? node.objects.importedVersions.placer() : undefined;
    const file = { ...OBJECT, sha1: SHA1, partBytes: [1], modifiedMs: 5 };
    const saved = { id: ID, shownMs: 5, isVersioned: true, foreignId: "foreign" };
    return finish(restoreVersion(file, saved, BODY, stub({ ...node, placer, signal })));
  }

  const futureId = idAt(clock.wallMs() + 365 * DAY_MS).padEnd(32, "0");
  jest.spyOn(b.metastore, "newId").mockReturnValueOnce(futureId);
  await store(b);
  if (how === "import") await finish(b.objects.importedVersions.remove(bucket, ID));
  else await finish(b.objects.history.change({ ...OBJECT, id: ID }, { kind: "destroy", mayBypass: false }));
  expect(a.metastore.table.version(ID)).toMatchObject({ state: "gone", details: { nonce: futureId } });
  return { ...nodes, store };
}

test.each(["restore", "import"] as const)(
  "a second %s of a version reaches a peer that has not purged the first one, whose nonce is in the future",
  async (how) => {
    const { a, b, clock, finish, store } = await deletedWithFutureNonce(how);
    await clock.advance(2 * DAY_MS);
    await finish(a.collector.step(signal));
    expect(a.metastore.table.version(ID)).toBeNull();
    expect(b.metastore.table.version(ID)?.state).toBe("gone");

    await store(a);

    expect(b.current()?.id).toBe(ID);
    expect(await b.textOf(b.current())).toBe("x");
  },
);

test("an import brings back a version that it has deleted, whose nonce is in the future", async () => {
  const { a, b, store } = await deletedWithFutureNonce("import");
  await store(a);
  expect(b.current()?.id).toBe(ID);
});
