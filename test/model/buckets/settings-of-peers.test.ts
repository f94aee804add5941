import { CaskError, ignoring } from "../../../src/core/errors.ts";
import { BucketStatements } from "../../../src/model/buckets/bucket-statements.ts";
import { evaluate } from "../../../src/model/iam/policy/evaluate.ts";
import { type ObjectNode, openObjectNodes } from "../../support/metadata/object-nodes.ts";
import { addObject } from "../../support/metadata/rows.ts";

type Acl = "private" | "public-read";

/** Node a knows the bucket with this ACL. It has missed `change`, which is stuck in a long answer. */
async function whileBehind(acl: Acl, change: (peer: ObjectNode) => Promise<unknown>) {
  const { a, b, network, finish, withoutA, idle } = await openObjectNodes({ names: "abc" });
  await finish(a.objects.bucketRequests.create("docs", { acl }));
  for (let i = 0; i < 250; i++) await addObject(b.metastore, "logs", `object ${i}`);
  await withoutA(() => change(b));
  network.holdLongAnswers();
  network.answer = (query) => b.objects.lookup.answer(query);
  void a.replicator.pull("all");
  await idle();
  expect(a.replicator.provides("localSettings")).toBe(false);

  const statements = new BucketStatements({ ...network.parts, buckets: a.objects.buckets, replicator: a.replicator });
  async function isPublic(): Promise<boolean | "unknown"> {
    await finish(Promise.resolve(statements.refresh("docs")?.catch(ignoring("DONT_KNOW"))));
    if (!statements.areKnown("docs")) return "unknown";
    const sources = { key: [], anonymous: [], bucket: statements.statements("docs") };
    return evaluate(sources, { action: "s3:GetObject", bucket: "docs", scope: "a", file: {} }, {}).isAllowed;
  }
  return { requests: a.objects.bucketRequests, b, network, finish, isPublic, statements };
}

const setAcl = (acl: Acl) => (peer: ObjectNode) => peer.objects.bucketRequests.set("docs", { acl });

test.each<{ known: Acl; actual: Acl }>([
  { known: "public-read", actual: "public-read" },
  { known: "public-read", actual: "private" },
  { known: "private", actual: "public-read" },
])("a node that knows a bucket as $known follows a peer that says $actual", async ({ known, actual }) => {
  const { isPublic } = await whileBehind(known, setAcl(actual));
  expect(await isPublic()).toBe(actual === "public-read");
});

test("a grant ends when no peer confirms it any more", async () => {
  const { network, isPublic } = await whileBehind("public-read", setAcl("public-read"));
  expect(await isPublic()).toBe(true);
  network.answer = () => Promise.reject(new CaskError("PEER_FAILED", "it is down"));
  expect(await isPublic()).toBe("unknown");
});

test("public ACLs stay ignored when the peer that has reported it is gone", async () => {
  const enforceOwner = (peer: ObjectNode) =>
    peer.objects.bucketRequests.set("docs", { ownership: "BucketOwnerEnforced" });
  const { network, isPublic, statements } = await whileBehind("private", enforceOwner);
  const honorsAcls = () => statements.statements("docs").some(({ objectAcl }) => objectAcl);
  expect(honorsAcls()).toBe(true);
  await isPublic();
  expect(honorsAcls()).toBe(false);
  network.answer = () => Promise.reject(new CaskError("PEER_FAILED", "it is down"));
  expect(await isPublic()).toBe("unknown");
  expect(honorsAcls()).toBe(false);
});

test("a grant never applies without the restriction that came with it", async () => {
  const { b, network, isPublic } = await whileBehind("private", setAcl("private"));
  const Statement = [{ Effect: "Deny", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::docs/*" }];
  const { answer } = network;
  network.answer = async (query) => {
    network.answer = answer;
    const withoutPolicy = await answer(query);
    await b.objects.buckets.set("docs", {
      acl: "public-read",
      policy: JSON.stringify({ Version: "2012-10-17", Statement }),
    });
    return withoutPolicy;
  };
  expect(await isPublic()).toBe(false);
});

test("a peer tells that the bucket still exists, and has versioning now", async () => {
  const enable = (peer: ObjectNode) => peer.objects.bucketRequests.set("docs", { versioning: "Enabled" });
  const { requests, finish } = await whileBehind("private", enable);
  expect(await finish(requests.exists("docs"))).toBe(true);
  expect(await finish(requests.hasVersioning("docs"))).toBe(true);
});

test("a bucket that a peer knows to be deleted is not said to exist", async () => {
  const { requests, finish } = await whileBehind("private", (peer) => peer.objects.bucketRequests.remove("docs"));
  await expect(finish(requests.exists("docs"))).rejects.toMatchObject({ code: "DONT_KNOW" });
});
