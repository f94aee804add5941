import { setImmediate as turn } from "node:timers/promises";
import { currentSettings } from "../../../../src/api/s3/buckets/buckets.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { Buckets } from "../../../../src/model/buckets/buckets.ts";
import { Objects } from "../../../../src/model/objects/objects.ts";
import { isPending, stub } from "../../../support/fakes/stub.ts";
import { LinkedNodes } from "../../../support/metadata/linked-nodes.ts";
import { addObject } from "../../../support/metadata/rows.ts";

const FILES_COUNT = 2_000;
const KEY = keyOfBytes(Buffer.from("blob"));

/** The node "a" has missed many changes. */
async function setUp() {
  const network = await LinkedNodes.open(["a", "b", "c"], 2);
  const { clock, metastores, replicators } = network;
  for (let i = 0; i < FILES_COUNT; i++) await addObject(metastores.b, "docs", `file ${i}`);
  await replicators.c.pull("all");
  await clock.advance(5_000);
  const metastore = metastores.a;
  const replicator = replicators.a;
  const objects = new Objects(stub({ metastore, replicator, buckets: new Buckets(metastore), clock }));
  /** The last part of each answer waits until the result is called. */
  const holdBack = () => {
    const last = Promise.withResolvers<void>();
    network.send = async function* (parts) {
      for (const part of parts) yield part.end ? last.promise.then(() => part) : part;
    };
    return last.resolve;
  };
  return { network, clock, metastore, replicator, replicators, objects, holdBack };
}

test.each([
  ["from one member", "", { b: FILES_COUNT, c: 1_000 }, []],
  ["from the next member if the first one fails", "b", { b: FILES_COUNT, c: 1_000 + FILES_COUNT }, ["b"]],
])("fetches many rows %s", async (_name, failing, expected, silent) => {
  const { network, metastore, replicator } = await setUp();
  const sent: Record<string, number> = {};
  network.send = async function* (parts, uuid) {
    for (const part of parts) {
      await turn();
      sent[uuid] = (sent[uuid] ?? 0) + part.versions.length;
      if (part.end && uuid === failing) throw new Error("connection reset");
      yield part;
    }
  };
  expect(await replicator.pull("all")).toEqual(silent);
  expect(sent).toEqual(expected);
  expect(metastore.table.totals()).toMatchObject([{ files: FILES_COUNT }]);
  expect(replicator.exchange.incoming.mayBeNewer()).toBe(false);
});

test("changes wait only for the lease of a member that is fetching many rows", async () => {
  const { clock, replicator, replicators, holdBack } = await setUp();
  const release = holdBack();
  void replicator.pull("all");
  await clock.advance(2_200);
  expect(replicators.b.isLate(stub({ uuid: "a" }))).toBe(true);
  const written = replicators.b.write({ needs: "nothing" });
  release();
  await clock.advance(0);
  expect(await isPending(written)).toBe(false);
  expect(replicators.b.isLate(stub({ uuid: "a" }))).toBe(false);
});

test("requests that no other node answers wait for the catch-up, for 20 seconds", async () => {
  const { clock, metastore, replicator, objects, holdBack } = await setUp();
  const release = holdBack();
  const fetched = replicator.exchange.fetchFrom("b").catch((error) => error.code);
  await clock.advance(0);
  expect(replicator.exchange.incoming.mayBeNewer()).toBe(true);
  expect(replicator.provides("barrierReads")).toBe(false);
  const change = () => replicator.write({ needs: "order", store: async () => addObject(metastore, "docs", "new") });
  const early = change().catch((error) => error.code);
  await clock.advance(23_000);
  expect(await early).toBe("DONT_KNOW");
  expect(await fetched).toBe("DONT_KNOW");
  const late = change();
  const found = objects.find("docs", "file 1999");
  await objects.bans.assertAllowed(KEY); // blobs don't wait for names
  release();
  await clock.advance(3_000);
  expect([await found, await late]).toMatchObject([{ name: "file 1999" }, 3]);
});

test("neither serves nor removes settings and deletions while it may lack newer ones", async () => {
  const { network, objects } = await setUp();
  network.apart = "a";
  const settings = currentSettings({ context: { objects }, request: { bucket: "docs" } } as never);
  const requests = [settings, objects.bucketRequests.remove("docs"), objects.bans.allow(KEY)];
  const reason = { code: expect.stringMatching(/^(DONT_KNOW|TOO_FEW_COPIES)$/) };
  expect(await Promise.allSettled(requests)).toMatchObject(requests.map(() => ({ reason })));
});

test.each([0, 120])("a change stops waiting for a new node that begins a long fetch after %i ms", async (ms) => {
  const { network, clock, replicator, replicators, holdBack } = await setUp();
  await replicator.pull("all");
  await network.round();
  await network.add("new" as never);
  holdBack();
  const { exchange } = replicators.b;
  const answerFetch = exchange.answerFetch.bind(exchange);
  if (ms > 0) exchange.answerFetch = (request) => clock.sleep(ms).then(() => answerFetch(request));
  const settled = replicators.b.settle();
  await clock.advance(ms + 50);
  expect(await isPending(settled)).toBe(false);
  expect(await settled).toBe(3);
});

test("a change waits for the lease that a node may have which has not asked this one yet", async () => {
  const { network, clock, replicators } = await setUp();
  network.apart = "new";
  await network.add("new" as never);
  const settled = replicators.b.settle();
  await clock.advance(2_100);
  expect(await isPending(settled)).toBe(true);
  await clock.advance(200);
  expect(await isPending(settled)).toBe(false);
});

test("a listing settles many changes of other objects once, and does not search them each time", async () => {
  const { network, clock, replicators } = await setUp();
  network.apart = "a";
  await replicators.c.pull("all"); // shows that it has caught up
  await clock.advance(0);
  const announced = jest.spyOn(replicators.c.exchange, "answerAnnouncement");
  const list = () => replicators.b.read(() => "empty", { scope: { bucket: "other", prefix: "" } });
  expect(await list()).toBe("empty");
  expect(await list()).toBe("empty");
  expect(announced.mock.calls.length).toBe(1);
});

test("the last running node lists a bucket although many changes of another can't be settled", async () => {
  const network = await LinkedNodes.open(["a", "b"], 2);
  network.apart = "a";
  await network.clock.advance(5_000);
  for (let i = 0; i < 1_100; i++) await addObject(network.metastores.a, "docs", `file ${i}`);
  const list = (bucket: string) => network.replicators.a.read(() => "listed", { scope: { bucket, prefix: "" } });
  expect(await list("other")).toBe("listed");
  await expect(list("docs")).rejects.toMatchObject({ code: "DONT_KNOW" });
});

test.each([
  ["has a new disk", true, 0],
  ["fails to store them", false, 1],
])("many unsettled changes don't hinder a listing of other objects while a node %s", async (_name, isNew, attempts) => {
  const network = await LinkedNodes.open(["a", "b"], 2);
  const { replicators, metastores, clock } = network;
  await clock.advance(5_000);
  if (isNew) await network.replaceDisk("b");
  await replicators.a.pull("all");
  for (let i = 0; i < 1_100; i++) await addObject(metastores.a, "docs", `file ${i}`);
  const announced = jest.spyOn(replicators.b.exchange, "answerAnnouncement").mockRejectedValue(new Error("busy"));
  const listed = await replicators.a.read(() => "listed", { scope: { bucket: "other", prefix: "" } });
  expect(listed).toBe("listed");
  expect(announced.mock.calls.length).toEqual(attempts);
});
