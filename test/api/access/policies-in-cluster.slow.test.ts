import { Access } from "../../../src/api/access/access.ts";
import { TemporaryCredentials } from "../../../src/api/access/temporary-credentials.ts";
import { type AccessKey, readAccessKeys } from "../../../src/core/access-key.ts";
import { BucketStatements } from "../../../src/model/buckets/bucket-statements.ts";
import { Buckets } from "../../../src/model/buckets/buckets.ts";
import type { SealedPolicy } from "../../../src/model/iam/iam-records.ts";
import { settingsOfPolicy } from "../../../src/model/iam/policy/bucket-policy.ts";
import { StoredKeys } from "../../../src/model/iam/stored-keys.ts";
import { StoredPolicies } from "../../../src/model/iam/stored-policies.ts";
import { allow, deny, forEverybody, policy } from "../../support/access/policies.ts";
import { outcomeOf, stub } from "../../support/fakes/stub.ts";
import { LinkedNodes } from "../../support/metadata/linked-nodes.ts";

const configured = readAccessKeys("boss:secret-of-boss:admin");
const READ = { action: "s3:GetObject", bucket: "docs", scope: "a" } as const;
const DENYING = settingsOfPolicy(forEverybody(deny("*", "docs/*")), "docs");

/** Three nodes, and a session of the user `app`, which may read. */
async function openCluster() {
  const network = await LinkedNodes.open(["a", "b", "c"] as const, 2);
  const { clock, parts } = network;
  const open = (self: "a" | "b" | "c") => {
    const metastore = network.metastores[self];
    const replicator = network.replicators[self];
    const own = { ...parts, metastore, replicator, buckets: new Buckets(metastore), view: () => network.viewOf(self) };
    const stored = new StoredKeys({ onKeyRevoked: () => undefined, ...own, configured, secrets: ["old"] });
    network.wirings[self].connect("storedKeys", stored);
    const policies = new StoredPolicies(stored);
    const access = new Access(
      stub({ keys: configured, stored, policies, cacheSpaces: [], buckets: new BucketStatements(own) }),
    );
    return {
      ...own,
      stored,
      policies,
      access,
      temporary: new TemporaryCredentials({ ...parts, access, stored, webDigest: undefined }),
    };
  };
  const a = open("a");
  const b = open("b");
  const c = open("c");
  await clock.advance(20_000);
  jest.spyOn(clock, "sleep").mockImplementation((ms) => clock.advance(ms));
  await a.policies.put("reader", policy(allow("GetObject", "docs/*")));
  await a.stored.putUser("app", "secret-of-app", false);
  await a.policies.attach("app", ["reader"], "attach");
  const { token } = a.temporary.issue(a.access.keyOf("app") as AccessKey, clock.wallMs() + 3_600_000, undefined);
  const answers = () =>
    [a, b, c].map(({ temporary, access }) =>
      outcomeOf(() => {
        const found = temporary.find(token);
        return typeof found !== "string" && access.may({ ...found, conditionValues: {} }, READ);
      }),
    );
  return { network, open, a, b, c, answers };
}

type Node = Awaited<ReturnType<typeof openCluster>>["a"];

test.each<[string, (node: Node) => Promise<unknown>]>([
  ["a removed key", ({ stored }) => stored.remove("app")],
  ["a disabled key", ({ stored }) => stored.setDisabled("app", true)],
  ["another secret", ({ stored }) => stored.putUser("app", "another-secret", false)],
  ["a changed policy", ({ policies }) => policies.put("reader", policy(allow("GetObject", "other/*")))],
])("%s has ended its sessions when the request returns, also on a node that is cut off", async (_what, change) => {
  const { network, a, b, c, answers } = await openCluster();
  network.apart = "c";
  expect(answers()).toEqual([true, true, true]);
  await change(a);
  expect(answers()).not.toContain(true);
  network.apart = "";
  await network.round();
  for (const { stored } of [a, b, c]) await stored.step();
  expect(answers()).toEqual([false, false, false]);
});

test("a node that is cut off accepts sessions for at most 10 seconds", async () => {
  const { network, answers } = await openCluster();
  network.apart = "c";
  await network.clock.advance(10_000);
  expect(answers()[2]).toBe("DONT_KNOW");
});

test("a session outlives a repeated script and a rotation, but not the removal of its user", async () => {
  const { a, b, answers } = await openCluster();
  await b.stored.putUser("app", "secret-of-app", false);
  b.stored.renew({ configured, secrets: ["new", "old"] });
  expect(answers()).toEqual([true, true, true]);
  await a.stored.remove("app");
  await a.stored.putUser("app", "secret-of-app", false);
  await Promise.all([a.policies.attach("app", ["reader"], "attach"), b.policies.attach("app", ["readonly"], "attach")]);
  expect([a.access.keyOf("app")?.policies, answers()]).toEqual([
    ["reader", "readonly"],
    [false, false, false],
  ]);
});

test("a key that gets a policy keeps its secret", async () => {
  const { a } = await openCluster();
  const { secret } = await a.stored.add({ name: "old", right: "read", buckets: null });
  await a.policies.attach("old", ["reader"], "attach");
  expect(a.access.keyOf("old")?.secret).toEqual(secret);
});

test("a node that missed a bucket policy's Deny, or has a new disk, fetches it before it decides", async () => {
  const { network, open, a, b, c } = await openCluster();
  for (const { buckets } of [a, b]) await buckets.set("docs", DENYING);
  await network.clock.advance(20_000);
  const beforeAndAfter = async ({ access }: Node) => {
    const may = () => access.may({ key: access.keyOf("boss"), conditionValues: {} }, READ);
    return [may(), await access.prepare("docs")?.then(may)];
  };
  expect(await beforeAndAfter(c)).toEqual([true, false]);
  await network.replaceDisk("c");
  const fresh = open("c");
  jest.spyOn(fresh.replicator, "read").mockImplementation(async (_query, options) => {
    const { bucket = "", prefix = "" } = options?.viaPeer?.question ?? {};
    return options?.viaPeer?.resultOf(stub({ files: [a.metastore.find(bucket, prefix)] }));
  });
  expect(await beforeAndAfter(fresh)).toEqual([true, false]);
});

test("a node that is cut off decides nothing by its policy, and asks again at once", async () => {
  const { network, open, a, b, c } = await openCluster();
  network.apart = "c";
  for (const { buckets } of [a, b]) await buckets.set("docs", DENYING);
  await network.clock.advance(20_000);
  await expect(c.access.prepare("docs")).rejects.toMatchObject({ code: "DONT_KNOW" });
  network.apart = "";
  await c.access.prepare("docs");
  expect(c.access.may({ key: c.access.keyOf("boss"), conditionValues: {} }, READ)).toBe(false);

  network.apart = "c";
  await network.replaceDisk("c");
  const fresh = open("c");
  await expect(fresh.access.prepare("docs")).rejects.toMatchObject({ code: "DONT_KNOW" });
  fresh.replicator.staleReads = "always";
  await fresh.access.prepare("docs");
});

test("the policy of a declared bucket yields to an earlier one that its node did not know", async () => {
  const { network, a, b, c } = await openCluster();
  await a.buckets.set("docs", { createdMs: 1, ...DENYING });
  await network.clock.advance(20_000);
  const declared = { createdMs: 2, ...settingsOfPolicy(forEverybody(allow("GetObject", "docs/*")), "docs") };
  await c.buckets.set("docs", declared, { yields: true });
  expect(c.buckets.settings("docs").policy).toBe(declared.policy);
  await network.round();
  for (const { buckets } of [a, b, c])
    expect(buckets.settings("docs")).toMatchObject({ createdMs: 1, policy: DENYING.policy });
});

test("a restore does not replace a policy that is stored at the same time", async () => {
  const { a } = await openCluster();
  await a.policies.put("shop", policy(allow("*", "*")));
  const saved = a.policies.sealed().find(({ name }) => name === "shop") as SealedPolicy;
  await a.policies.remove("shop");

  const newer = policy(allow("GetObject", "shop/*"));
  await Promise.allSettled([a.policies.restore(saved), a.policies.put("shop", newer)]);
  expect((await a.policies.list()).get("shop")).toBe(newer);
});
