import { ACCOUNT_KEY, parentIdOf } from "../../../src/api/serving/rules/service-accounts.ts";
import { readAccessKeys } from "../../../src/core/access-key.ts";
import { ignoring } from "../../../src/core/errors.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { Buckets } from "../../../src/model/buckets/buckets.ts";
import type { SealedKey } from "../../../src/model/iam/iam-records.ts";
import { IamRecords } from "../../../src/model/iam/iam-records.ts";
import { Seal } from "../../../src/model/iam/seal.ts";
import { LEASE_MS, StoredKeys } from "../../../src/model/iam/stored-keys.ts";
import { StoredPolicies } from "../../../src/model/iam/stored-policies.ts";
import type { Entry } from "../../../src/model/metadata/store/record-rows.ts";
import { openMetadataStore } from "../../conformance/metadata-store.ts";
import { Steps } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { LinkedNodes } from "../../support/metadata/linked-nodes.ts";
import { type ObjectNode, openObjectNodes } from "../../support/metadata/object-nodes.ts";
import { replicatorStub } from "../../support/metadata/replicator.ts";
import { failingAfter, recordsOf } from "../../support/metadata/rows.ts";

const configured = readAccessKeys("boss:secret-of-boss:admin");
const APP = { name: "app", right: "read", buckets: ["docs"] } as const;
const NAMES = ["a", "b", "c"] as const;
type Name = (typeof NAMES)[number];

/** Three nodes with the key `app`. `network.apart` reaches no other one. */
async function openCluster(writeQuorum: number) {
  const network = await LinkedNodes.open(NAMES, writeQuorum);
  const { clock, parts, metastores, replicators } = network;
  const keysOf = (self: Name) => {
    const own = { metastore: metastores[self], replicator: replicators[self], view: () => network.viewOf(self) };
    const onKeyRevoked = jest.fn();
    const keys = new StoredKeys({ onKeyRevoked, ...parts, ...own, configured, secrets: ["old"] });
    network.wirings[self].connect("storedKeys", keys);
    return { keys, onKeyRevoked };
  };
  const nodes = { a: keysOf("a"), b: keysOf("b"), c: keysOf("c") };
  network.reportOf = (name) => ({ keys: [], isForAll: false, seals: nodes[name].keys.sealIds });
  const open = (self: Name) => network.replaceDisk(self).then(() => keysOf(self));
  const step = async () => {
    await network.round();
    for (const name of NAMES) await nodes[name].keys.step();
  };
  await clock.advance(2 * LEASE_MS); // the leases for names have ended, and there is none for keys
  const key = await nodes.a.keys.add(APP);
  const answers = () =>
    Object.values(nodes).map(({ keys }) => {
      if (keys.withSecret(key.secret) ?? keys.named("app")) return "present";
      return keys.isCertain ? "absent" : "unknown";
    });
  /** The clock advances only while the removal waits. */
  const remove = async () => {
    const sleep = jest.spyOn(clock, "sleep").mockImplementation((ms) => clock.advance(ms));
    await nodes.a.keys.remove("app").finally(() => sleep.mockRestore());
  };
  const setSecrets = (...secrets: string[]) => {
    for (const name of NAMES) nodes[name].keys.renew({ configured, secrets });
  };
  return { clock, network, nodes, key, open, step, answers, remove, setSecrets };
}

test.each([1, 2])("a node that is cut off accepts no key after its removal, with a quorum of %i", async (quorum) => {
  const { network, step, answers, remove } = await openCluster(quorum);
  network.apart = "c";
  expect(answers()).toEqual(["present", "present", "present"]);
  await remove();
  expect(answers()).not.toContain("present");
  await step();
  expect(answers()).toEqual(["absent", "absent", "unknown"]);
  network.apart = "";
  await step();
  expect(answers()).toEqual(["absent", "absent", "absent"]);
});

describe("after a change", () => {
  const POLICY = (action: string) =>
    JSON.stringify({
      Version: "2012-10-17",
      Statement: [{ Effect: "Allow", Action: action, Resource: "arn:aws:s3:::*" }],
    });
  afterEach(() => jest.restoreAllMocks());

  test("no node reads or decrypts the access keys and policies that it does not concern", async () => {
    const { network, nodes } = await openCluster(3);
    const { keys } = nodes.a;
    const policies = new StoredPolicies(keys);
    for (let i = 0; i < 30; i++) {
      await keys.add({ ...APP, name: `app${i}` });
      await policies.put(`policy${i}`, POLICY("s3:GetObject"));
    }
    const changes = [
      () => keys.add({ ...APP, name: "new" }),
      () => keys.putUser("user", "secret-of-user", false),
      () => policies.put("new", POLICY("s3:PutObject")),
      () => policies.attach("user", ["new"], "attach"),
      () => keys.setDisabled("app1", true),
      () => keys.remove("app2"),
      () => policies.remove("policy3"),
      () => new Buckets(network.metastores.a).set("photos", { createdMs: 1 }),
    ];
    const authenticate = () => NAMES.map((name) => nodes[name].keys.named("app0")?.name);
    authenticate();
    const reads = NAMES.map((name) => jest.spyOn(network.metastores[name].table, "recordEntries"));
    const decrypt = jest.spyOn(Seal.prototype, "decrypt");
    for (const change of changes) {
      await change();
      expect(authenticate()).toEqual(["app0", "app0", "app0"]);
    }
    const read = reads.flatMap(({ mock }) => mock.results.flatMap(({ value }) => value.map(({ name }: Entry) => name)));
    expect(read).toContain("keys/new");
    expect(read.filter((name) => /^(keys\/app|policies\/policy)(0|[4-9]|\d\d)$/.test(name))).toEqual([]);
    expect(decrypt.mock.calls.length).toBeLessThan(30);
  });

  test.each([1, 2])(
    "each node has the keys and policies that it would read after a restart (seed %i)",
    async (seed) => {
      const { clock, network, nodes, step } = await openCluster(2);
      /** A change that misses a node waits for the leases of that node. */
      const finish = async (work: Promise<unknown>) => {
        let isDone = false;
        const done = work.finally(() => (isDone = true));
        while (!isDone) await clock.advance(1_000);
        await done;
      };
      const random = new SeededRandom(seed);
      const anyOf = <T>(all: readonly T[]) => all[Math.floor(random.next() * all.length)] as T;
      const stateOf = (keys: StoredKeys) => ({
        rows: keys.localKeys().sort((a, b) => a.name.localeCompare(b.name)),
        usable: keys.usable.sort((a, b) => a.name.localeCompare(b.name)),
        policies: Object.fromEntries(keys.policyTexts),
        policyIds: ["p", "q"].map((name) => keys.policyIdOf(name)),
      });
      let saved: SealedKey[] = [];
      for (let round = 0; round < 50; round++) {
        const { keys } = nodes[anyOf(["a", "b"] as const)];
        const policies = new StoredPolicies(keys);
        const name = anyOf(["x", "y"]);
        const policy = anyOf(["p", "q"]);
        const addAccount = async () => {
          const account = { parent: name, parentId: await parentIdOf(keys, name) };
          await keys.add({ name: `of-${name}`, ...ACCOUNT_KEY, account });
        };
        const change = anyOf<() => Promise<unknown>>([
          () => keys.putUser(name, `secret-${random.hex(4)}`, false),
          () => keys.setDisabled(name, random.next() < 0.5),
          () => keys.remove(name),
          addAccount,
          () => policies.put(policy, POLICY(anyOf(["s3:GetObject", "s3:PutObject"]))),
          () => policies.attach(name, [policy], anyOf(["attach", "only", "detach"] as const)),
          () => keys.change((rows) => rows.removePolicy(policy)), // as through a node that missed an attachment
          async () => (saved = keys.sealed()),
          async () => saved.length > 0 && keys.restore(anyOf(saved), { replaces: true }),
        ]);
        network.apart = random.next() < 0.3 ? "c" : "";
        await finish(change().catch(ignoring("BAD_REQUEST", "PRECONDITION_FAILED")));
        if (network.apart === "") await finish(step());
        for (const self of NAMES) {
          const own = { metastore: network.metastores[self], replicator: network.replicators[self] };
          const others = { view: () => network.viewOf(self), onKeyRevoked: jest.fn(), configured, secrets: ["old"] };
          const restarted = new StoredKeys({ ...network.parts, ...own, ...others });
          restarted.seals = nodes[self].keys.seals; // deriving them again would take long
          expect(stateOf(nodes[self].keys)).toEqual(stateOf(restarted));
        }
      }
    },
  );
});

describe("a key with limits", () => {
  const LIMITED = { name: "part", right: "read", buckets: [] } as const;
  const grants = [{ bucket: "docs", prefix: "a/", right: "add" }] as const;

  test("works on no node after its end", async () => {
    const { clock, nodes, step } = await openCluster(3);
    const { secret } = await nodes.a.keys.add({ ...APP, name: "short", endsMs: clock.wallMs() + 1_000 });
    const found = () => NAMES.map((name) => nodes[name].keys.withSecret(secret) ?? nodes[name].keys.named("short"));
    nodes.b.onKeyRevoked.mockClear();
    await clock.advance(999);
    expect(found()).not.toContain(null);
    await clock.advance(1);
    await step();
    expect(nodes.b.onKeyRevoked).toHaveBeenCalledTimes(1);
    expect(found()).toEqual([null, null, null]);
    expect((await nodes.a.keys.list()).at(-1)?.problem).toContain("has expired");
  });

  test.each([
    [{ ...LIMITED, grants }, { grants: undefined }],
    [{ ...LIMITED, grants }, { grants: [{ ...grants[0], prefix: "" }] }],
    [{ ...APP, name: "part", endsMs: 2 ** 45 }, { endsMs: undefined }],
  ])("%j can't be decrypted with %j, as by an older release", async (key, change) => {
    const { keys } = (await openCluster(3)).nodes.a;
    const made = await keys.add(key);
    const row = keys.sealed().at(-1) as SealedKey;
    const seal = new Seal("old");
    expect(seal.decrypt(row.sealed[seal.id] ?? "", JSON.stringify([row.name, row.right, row.buckets]))).toBeNull();
    await keys.remove("part");
    await expect(keys.restore({ ...row, ...change })).rejects.toThrow("encrypted with another");
    await keys.restore(row);
    expect(keys.named("part")).toEqual(made);
  });
});

test("a minority acknowledges no change, and the majority keeps serving", async () => {
  const { clock, network, nodes, step, answers, remove } = await openCluster(1);
  network.apart = "a";
  await expect(nodes.a.keys.add({ ...APP, name: "other" })).rejects.toMatchObject({ code: "DONT_KNOW" });
  await expect(remove()).rejects.toThrow("may still accept the key");
  await clock.advance(LEASE_MS);
  await step();
  expect(answers()).toEqual(["unknown", "present", "present"]);
});

test("the last node keeps serving if each change needs all nodes", async () => {
  const { clock, network, nodes, answers, remove } = await openCluster(3);
  network.apart = "c";
  await expect(nodes.a.keys.add({ ...APP, name: "other" })).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
  await expect(remove()).rejects.toThrow("may still accept the key");
  await clock.advance(2 * LEASE_MS);
  expect(answers()).toEqual(["absent", "absent", "present"]);
  expect(nodes.a.keys.sealed()).toEqual([]);
});

test("a node with a new disk is no witness for one that missed a removal", async () => {
  const { network, nodes, open, step, answers, remove } = await openCluster(2);
  network.apart = "c";
  await remove();
  nodes.b = await open("b");
  network.apart = "a";
  await step();
  expect(answers()).toEqual(["unknown", "unknown", "unknown"]);
  network.apart = "";
  await step();
  expect(answers()).toEqual(["absent", "absent", "absent"]);
});

test("a rotation of the cluster secret keeps keys, and brings back no removed one", async () => {
  const { network, nodes, step, answers, remove, setSecrets } = await openCluster(2);
  const kept = await nodes.a.keys.add({ ...APP, name: "kept" });
  network.apart = "c";
  await remove();
  setSecrets("new", "old");
  expect(nodes.a.keys.needsOldSecret()).toBe(true);
  await step();
  expect(nodes.a.keys.needsOldSecret()).toBe(false);
  network.apart = "";
  setSecrets("new");
  await step();
  expect(answers()).toEqual(["absent", "absent", "absent"]);
  expect(NAMES.map((name) => nodes[name].keys.named("kept"))).toEqual([kept, kept, kept]);
  setSecrets("unrelated");
  expect((await nodes.a.keys.list()).at(-1)?.problem).toContain("another cluster secret");
});

describe("a key that a node can't decrypt", () => {
  const UNKNOWN = expect.objectContaining({ code: "DONT_KNOW" });

  test("is unknown while another node can, and works once that has encrypted it again", async () => {
    const { network, nodes, key, step, setSecrets } = await openCluster(2);
    setSecrets("new");
    nodes.a.keys.renew({ configured, secrets: ["new", "old"] });
    await nodes.b.keys.step();
    expect(nodes.b.keys.isCertain).toBe(true);
    expect(() => nodes.b.keys.named("app")).toThrow(UNKNOWN);
    expect(() => nodes.b.keys.assertReadable()).toThrow(UNKNOWN);
    expect(nodes.b.keys.named("another")).toBeNull();
    await step();
    await network.round();
    expect(nodes.b.keys.named("app")).toEqual(key);
  });

  test("is refused only after all other nodes have said that they can't either", async () => {
    const { network, nodes, step, setSecrets } = await openCluster(2);
    network.apart = "c";
    setSecrets("unrelated");
    await step();
    expect(() => nodes.a.keys.named("app")).toThrow(UNKNOWN);
    network.apart = "";
    await step();
    expect(nodes.a.keys.named("app")).toBeNull();
  });
});

test("restores a sealed access key only with the permissions that it had", async () => {
  const { nodes, key, remove } = await openCluster(2);
  const saved = nodes.a.keys.sealed()[0] as SealedKey;
  expect(JSON.stringify(saved)).not.toContain(key.secret);
  await remove();
  await expect(nodes.a.keys.restore({ ...saved, buckets: null })).rejects.toMatchObject({ code: "BAD_REQUEST" });
  await nodes.a.keys.restore(saved);
  expect(nodes.c.keys.named("app")).toEqual(key);
});

test("the format of sealed secrets stays the same, because backups have them", () => {
  const seal = new Seal("old");
  expect(seal.id).toBe("9d5c2de15a450432");
  expect(seal.decrypt("AQEBAQEBAQEBAQEBFDm+pkmderUL5uAHDSlmcjp9SoA=", "context")).toBe("text");
});

test("a lease lasts 10 s from the beginning of its renewal", async () => {
  const { clock, network, nodes } = await openCluster(2);
  network.send = async function* (parts) {
    await clock.sleep(1_000);
    yield* parts;
  };
  await Promise.all([nodes.a.keys.step(), clock.advance(LEASE_MS - 1)]);
  expect(nodes.a.keys.isCertain).toBe(true);
  await clock.advance(1);
  expect(nodes.a.keys.isCertain).toBe(false);
});

test("nodes without stored keys ask nobody, and refuse unknown ones unless they are cut off", async () => {
  const { clock, network, nodes, answers, remove } = await openCluster(2);
  await remove();
  await clock.advance(2 * LEASE_MS);
  const send = jest.spyOn(network, "send");
  for (const name of NAMES) await nodes[name].keys.step();
  network.apart = "c";
  expect([send.mock.calls, answers()]).toEqual([[], ["absent", "absent", "unknown"]]);
});

describe("with slow disks", () => {
  async function openPair() {
    const nodes = await openObjectNodes({ quorum: 1 });
    const { network } = nodes;
    const keysOf = ({ metastore, replicator }: ObjectNode, secrets = ["old"]) =>
      new StoredKeys({
        onKeyRevoked: () => undefined,
        ...network.parts,
        metastore,
        replicator,
        view: () => network.viewOf(replicator.self),
        configured,
        secrets,
      });
    return { ...nodes, keysOf };
  }

  test("a majority has a key when it is added, sealed for a new secret, and removed", async () => {
    const { a, b, keysOf, finish } = await openPair();
    await keysOf(a).add(APP);
    expect(keysOf(b).sealed()).toMatchObject([APP]);
    await keysOf(a, ["new", "old"]).step();
    expect(Object.keys(keysOf(b).sealed()[0]!.sealed)).toContain(new Seal("new").id);
    await finish(keysOf(a).remove("app"));
    expect(keysOf(b).sealed()).toEqual([]);
  });

  test("a key is not added if no majority can decide on it", async () => {
    const { a, b, keysOf, finish } = await openPair();
    b.disk.isFull = true;
    await expect(finish(keysOf(a).add(APP))).rejects.toMatchObject({ code: "DONT_KNOW" });
    expect(keysOf(a).sealed()).toEqual([]);
  });

  test("a key that one node has decided on is taken back if no majority stores it", async () => {
    const { a, b, keysOf, finish } = await openPair();
    jest.spyOn(a.replicator, "canDecide").mockResolvedValue(false);
    b.disk.isFull = true;
    const refusal = await finish(
      keysOf(a)
        .add(APP)
        .catch((error) => ({ error, pendingWrites: a.disk.pendingWrites })),
    );
    expect(refusal).toMatchObject({
      error: { code: "TOO_FEW_COPIES", message: expect.stringContaining(". The key was not added") },
      pendingWrites: 0,
    });
    expect(keysOf(a).sealed()).toEqual([]);
  });
});

describe("the keys of a single node", () => {
  const ROW: SealedKey = { ...APP, id: "1", createdMs: 0, sealed: {} };
  afterEach(() => jest.restoreAllMocks());

  function setUp(rows: SealedKey[]) {
    const steps = new Steps();
    const log = spyLog();
    const view = { joined: true, nodes: [{ version: "1" }], leastReplicas: 1, writeQuorum: 1 };
    jest.spyOn(Seal.prototype, "id", "get").mockReturnValue("seal");
    jest.spyOn(Seal.prototype, "encrypt").mockReturnValue("sealed");
    jest.spyOn(Seal.prototype, "decrypt").mockReturnValue("secret");
    jest.spyOn(IamRecords.prototype, "policyNames").mockReturnValue([]);
    const all = jest.spyOn(IamRecords.prototype, "all").mockReturnValue(rows);
    const clock = new ManualClock();
    const replicator = replicatorStub(steps);
    const keys = new StoredKeys(
      stub({
        onKeyRevoked: () => undefined,
        configured,
        secrets: ["old"],
        log,
        clock,
        random: new SystemRandom(),
        view: () => view,
        metastore: { records: recordsOf(steps), clock, recordChanges: 0 },
        replicator,
      }),
    );
    return { steps, log, replicator, all, keys };
  }

  test("are at most 1,000, each for at most 100 buckets", async () => {
    const key = { ...APP, name: "new", buckets: Array(100).fill("docs") };
    const rowsOf = (length: number) => Array.from({ length }, (_, i) => ({ ...ROW, name: `app${i}` }));
    jest.spyOn(IamRecords.prototype, "add").mockResolvedValueOnce(true);
    expect(await setUp(rowsOf(999)).keys.add(key)).toMatchObject({ name: "new" });
    await expect(setUp(rowsOf(1_000)).keys.add(key)).rejects.toMatchObject({ code: "BAD_REQUEST" });
  });

  test.each([
    ["the name anonymous", { name: "anonymous" }, "BAD_REQUEST"],
    ["the name of a configured key", { name: "boss" }, "PRECONDITION_FAILED"],
    ["no bucket", { buckets: [] }, "BAD_REQUEST"],
    ["101 buckets", { buckets: Array(101).fill("docs") }, "BAD_REQUEST"],
    ["an invalid bucket", { buckets: ["X"] }, "BAD_REQUEST"],
  ])("can't have %s", async (_what, invalid, code) => {
    await expect(setUp([]).keys.add({ ...APP, ...invalid })).rejects.toMatchObject({ code });
  });

  test("keep their lease if they can't be sealed for a new secret", async () => {
    const { steps, log, replicator, keys } = setUp([ROW]);
    steps.answer("put", new Error("full"));
    expect(await keys.step()).toBe("idle");
    expect(log.warn.mock.calls.length).toBe(1);
    replicator.pull = async () => ["b"];
    expect(await keys.step()).toEqual({ afterMs: 250 });
  });

  test("are uncertain while their rows can't be read", async () => {
    const { steps, log, all, keys } = setUp([{ ...ROW, sealed: { seal: "" } }]);
    steps.answer("put", new Error("a sealed key needs no write"));
    await keys.step();
    expect(log.warn).not.toHaveBeenCalled();
    expect(keys.isCertain).toBe(true);
    all.mockImplementation(() => {
      throw new Error("damaged");
    });
    keys.renew({ configured, secrets: ["new"] });
    expect(keys.isCertain).toBe(false);
    expect(log.error).toHaveBeenCalled();
  });
});

test.each([0, 1, 2, 3])("an access key never exists without its restrictions, if write %i fails", async (count) => {
  const metastore = await openMetadataStore(":memory:");
  const replicator = { canDecide: async () => false };
  const records = new IamRecords(stub({ metastore, replicator }), new SeededRandom(1));
  const key: SealedKey = { ...APP, id: "1", createdMs: 0, sealed: { s: "x" }, policies: ["limits"], isDisabled: true };
  await expect(failingAfter(metastore, count, () => records.add(key))).rejects.toThrow("full");
  expect(records.all()).toEqual([]);
  await records.add(key);
  await expect(failingAfter(metastore, count, () => records.remove(key, 0))).rejects.toThrow("full");
  expect(records.all()).toEqual(count === 0 ? [key] : []);
});

test("an edit does not undo a concurrent removal", async () => {
  const { network, nodes, step, answers } = await openCluster(2);
  const [row] = await nodes.b.keys.current();
  const recordsOfA = new IamRecords(stub({ metastore: network.metastores.a }), new SeededRandom(1));
  await recordsOfA.remove(row as SealedKey, 0);
  await network.clock.advance(100);
  await expect(nodes.b.keys.update(row as SealedKey, { endsMs: 2 ** 45 })).rejects.toThrow("was removed meanwhile");
  await step();
  expect(answers()).toEqual(["absent", "absent", "absent"]);
});
