import { versionJson } from "../../../src/api/main/objects/history.ts";
import { bodyOf, OBJECT, type ObjectNode, openObjectNodes } from "../../support/metadata/object-nodes.ts";

/** Three nodes with a public bucket and one object. Node a has written before, so it does not act as a node that starts. */
async function openCluster() {
  const nodes = await openObjectNodes({ names: "abc" });
  const { a, network, finish, idle } = nodes;
  await finish(a.objects.bucketRequests.create("docs", { acl: "public-read" }));
  await finish(a.put("draft"));

  /** Runs a request through node a, whose read barrier gets its answers only when the request can't go on without them. */
  async function withLateBarrier<T>(request: () => Promise<T>): Promise<T> {
    const released = Promise.withResolvers<void>();
    network.send = async function* (parts, from) {
      const answer = [...parts];
      if (from !== "a") await released.promise;
      yield* answer;
    };
    const running = request();
    running.catch(() => undefined);
    await idle();
    await nodes.b.replicator.exchange.link("a").fetch.run(); // node b gets any pending version, as in a round
    released.resolve();
    return finish(running);
  }
  return { ...nodes, withLateBarrier };
}

function setAcl(node: ObjectNode, acl: "private" | "public-read") {
  return node.objects.setAttributes(() => node.objects.findLatest("docs", "a"), { acl });
}

describe.each([undefined, "present"])("an upload with the condition %s through a node that is behind", (expected) => {
  test("keeps an object private", async () => {
    const { a, b, withoutA, withLateBarrier } = await openCluster();
    await withoutA(() => setAcl(b, "private"));
    await withLateBarrier(() => a.put("confidential", { expected }));
    expect(await b.textOf(b.current())).toBe("confidential");
    expect(b.current()?.details.acl).toBe("private");
  });

  test("does not inherit an ACL that was lifted", async () => {
    const { a, b, finish, withoutA, withLateBarrier } = await openCluster();
    await finish(setAcl(a, "private"));
    await withoutA(() => setAcl(b, "public-read"));
    const { version } = await withLateBarrier(() => a.put("published", { expected }));
    expect(version.details.acl).toBeUndefined();
  });
});

test("a peer that has pulled a pending version takes its corrected ACL", async () => {
  const { a, b, withoutA, withLateBarrier } = await openCluster();
  await withoutA(() => setAcl(b, "private"));
  a.replicator.propose = (change) => b.replicator.decider.decide({ ...change, from: "a" });
  await withLateBarrier(() => a.put("confidential", { expected: "present" }));
  expect(await b.textOf(b.current())).toBe("confidential");
  expect(b.current()?.details.acl).toBe("private");
});

test("an object that is made private while the body of its successor arrives stays private", async () => {
  const { a, b, finish, idle, withoutA } = await openCluster();
  const lastByte = Promise.withResolvers<undefined>();
  const uploading = a.objects.put(OBJECT, { ...bodyOf("confidential"), complete: () => lastByte.promise });
  await idle();
  await withoutA(() => setAcl(b, "private"));
  lastByte.resolve(undefined);
  expect((await finish(uploading)).version.details.acl).toBe("private");
});

test("the quota counts an upload that the node has missed", async () => {
  const { a, b, finish, withoutA, withLateBarrier } = await openCluster();
  await finish(a.objects.bucketRequests.set("docs", { quotaBytes: 10 }));
  await withoutA(() => b.put("12345", { name: "b" }));
  await expect(withLateBarrier(() => a.put("123", { name: "c" }))).rejects.toMatchObject({ code: "QUOTA_EXCEEDED" });
  expect(a.current("c")).toBeNull();
});

test("the quota counts a deletion that the node has missed", async () => {
  const { a, b, finish, withoutA, withLateBarrier } = await openCluster();
  await finish(a.objects.bucketRequests.set("docs", { quotaBytes: 5 }));
  await withoutA(() => b.objects.remove("docs", "a"));
  await withLateBarrier(() => a.put("123", { name: "c" }));
  expect(await b.textOf(b.current("c"))).toBe("123");
});

test("an upload does not bring back a bucket whose deletion the node has missed", async () => {
  const { a, b, clock, withoutA, withLateBarrier } = await openCluster();
  await withoutA(async () => {
    await b.objects.remove("docs", "a");
    await b.objects.bucketRequests.remove("docs");
  });
  await clock.advance(1_000);
  await expect(withLateBarrier(() => a.put("late"))).rejects.toMatchObject({ code: "DONT_KNOW" });
  expect(a.objects.buckets.exists("docs")).toBe(false);
});

test("a part is refused if the node has missed the abort of its upload", async () => {
  const { a, b, finish, withoutA, withLateBarrier } = await openCluster();
  const id = await finish(a.multipart.begin(OBJECT));
  await withoutA(() => b.multipart.abort(id));
  const request = () => a.multipart.putPart({ id, number: 1 }, bodyOf("part"));
  await expect(withLateBarrier(request)).rejects.toMatchObject({ code: "NOT_FOUND" });
  expect(a.multipart.partsUnguarded(id)).toEqual([]);
});

test("the history shows which overwritten version was private", async () => {
  const { a, finish } = await openCluster();
  await finish(setAcl(a, "private"));
  await finish(a.objects.bucketRequests.set("docs", { acl: "private" }));
  await finish(a.put("without an ACL"));
  const { files } = await finish(a.objects.history.list("docs", { limit: 10, withEnded: true }));
  expect(files.map((version) => versionJson(version).acl)).toEqual([undefined, "private"]);
});
