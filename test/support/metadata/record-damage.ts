/** A database with each kind of record, the requests that they refuse, and the bits on disk that hold them. */

import { Access } from "../../../src/api/access/access.ts";
import { readAccessKeys } from "../../../src/core/access-key.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { Buckets } from "../../../src/model/buckets/buckets.ts";
import { KeySelector } from "../../../src/model/encryption/key-selector.ts";
import type { Action } from "../../../src/model/iam/policy/actions.ts";
import { settingsOfPolicy } from "../../../src/model/iam/policy/bucket-policy.ts";
import { Seals } from "../../../src/model/iam/seal.ts";
import { StoredKeys } from "../../../src/model/iam/stored-keys.ts";
import { StoredPolicies } from "../../../src/model/iam/stored-policies.ts";
import { collection } from "../../../src/model/metadata/collection.ts";
import { MetadataAntiEntropy } from "../../../src/model/metadata/replication/anti-entropy.ts";
import { BANS } from "../../../src/model/metadata/store/gc.ts";
import { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import { openTable } from "../../../src/model/metadata/store/table.ts";
import { Backups } from "../../../src/model/objects/gc/backups.ts";
import { Bans } from "../../../src/model/objects/standalone/bans.ts";
import { allow, deny, forEverybody, policy } from "../access/policies.ts";
import { ManualClock } from "../fakes/manual-clock.ts";
import { messengerOf } from "../fakes/messenger.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { stub } from "../fakes/stub.ts";
import { unwiredNode } from "../fakes/unwired-node.ts";

const configured = readAccessKeys("boss:secret-of-boss:admin");
const BLOB = keyOfBytes(Buffer.from("deleted"));
/** Shared, because deriving its key is slow on purpose. */
const seals = new Seals(["secret"], new SeededRandom(1));
const replicator = {
  provides: () => true,
  hasPulledIamWithin: () => true,
  pull: async () => [],
  write: async () => 9,
  mayBeNewer: () => false,
  canDecide: async () => false,
};

export type RecordNode = ReturnType<typeof openNode>;

/** Starts the parts of a node that read records, on the content of a database file. */
export function openNode(series: string, image?: Uint8Array, peer?: MetadataAntiEntropy) {
  const errors: string[] = [];
  const log = stub<never>({ ...silentLogger(), error: (_fields: object, text: string) => errors.push(text) });
  const services = { clock: new ManualClock(1.7e12), random: new SeededRandom(2), log };
  const table = openTable(":memory:", series, image);
  const metastore = new MetadataStore({ hooks: unwiredNode().metastore, path: ":memory:", ...services }, table);
  const buckets = new Buckets(metastore);
  const nodes = [
    { uuid: "peer", live: true, peer: { member: peer && messengerOf({ compareMetadata: peer.answer.bind(peer) }) } },
  ];
  const parts = stub<never>({
    ...services,
    metastore,
    buckets,
    replicator,
    view: () => ({ nodes }),
    configured,
    secrets: ["secret"],
    onKeyRevoked: () => undefined,
  });
  const stored = Object.assign(new StoredKeys(parts), { seals });
  const policies = new StoredPolicies(stored);
  const statements = { statements: buckets.statements.bind(buckets), areKnown: () => true };
  const browsers = { mayBeRebound: () => false };
  const access = new Access(
    stub({
      keys: configured,
      stored,
      policies,
      cacheSpaces: [],
      buckets: statements,
      browsers,
      closedBecause: () => null,
    }),
  );
  const antiEntropy = new MetadataAntiEntropy(parts);
  return { errors, table, metastore, buckets, stored, policies, access, antiEntropy, parts };
}

export async function nodeWithRecords(): Promise<RecordNode> {
  const node = openNode("first");
  const { metastore, buckets, stored, policies, table } = node;
  const block = { BlockPublicAcls: true, IgnorePublicAcls: true, BlockPublicPolicy: true, RestrictPublicBuckets: true };
  const eventRules = [{ id: "", arn: "a", target: "hook", events: ["s3:ObjectCreated:*"], prefix: "", suffix: "" }];
  table.exec("PRAGMA secure_delete = ON"); // fewer stale copies of rows
  await metastore.write("markComplete");
  await buckets.set(
    "lake",
    settingsOfPolicy(forEverybody(allow("GetObject", "lake/open/*"), deny("*", "lake/hr/*")), "lake"),
  );
  await buckets.set("lake", { ttlSeconds: 60, maxBytes: 99, cors: [], tags: { a: "b" }, quotaBytes: 5, eventRules });
  await buckets.set("blocked", { acl: "public-read", publicAccessBlock: block, isEncrypted: true });
  await buckets.set("owned", {
    acl: "public-read",
    ownership: "BucketOwnerEnforced",
    keep: { seconds: 5, sinceMs: 1 },
  });
  await buckets.set("locked", { acl: "private", versioning: "Enabled", objectLock: {}, lifecycle: { rules: [] } });
  await policies.put("limits", policy(deny("GetObject", "lake/pay/* lake/open/secret")));
  await policies.put("readwrite", policy(allow("GetObject", "lake/app/*")));
  await stored.add({ name: "analyst", right: "read", buckets: ["lake"], policies: ["limits"] }, "secret-of-analyst");
  await stored.add({ name: "app", right: "read", buckets: [], policies: ["readwrite"] }, "secret-of-app");
  await stored.add({ name: "former", right: "write", buckets: null, isDisabled: true }, "secret-of-former");
  await metastore.records.put(BANS, BLOB, {});
  await metastore.records.put(collection("encryption-of-all", {}), "", {});
  await metastore.records.delete(collection("bucket-policy/", {}), "locked");
  await metastore.write("saveProgress", "sent", { source: "lake", target: "hook" }, { cursor: { first: 1 } });
  await new Backups(metastore).hold("running");
  await new Backups(metastore).noteSaved({ problems: 0 });
  return node;
}

const PATHS = [
  "lake/a",
  "lake/hr/a",
  "lake/pay/a",
  "lake/app/a",
  "lake/open/secret",
  "blocked/a",
  "owned/a",
  "locked/a",
];

/** Returns the requests that a node lets through. */
export async function allowedRequests({ access, buckets, parts }: RecordNode): Promise<string[]> {
  const requests: Record<string, () => unknown> = {
    "exceed the quota": () => buckets.checkQuota({ bucket: "lake", name: "a" }, 6),
    "store plaintext": () => new KeySelector(parts).assertOptional("lake"),
    "store a deleted blob": () => new Bans(parts).assertAllowed(BLOB),
  };
  for (const who of ["", "boss", "analyst", "app", "former"]) {
    const req = { headers: who ? { authorization: `Bearer secret-of-${who}` } : {} };
    for (const path of PATHS) {
      const [bucket, scope] = path.split(/\/(.*)/) as [string, string];
      for (const action of ["s3:GetObject", "s3:DeleteObject"] satisfies Action[])
        requests[`${who} ${action} ${path}`] = () =>
          access.admit(req, access.callerOf(req), { action, bucket, scope, file: {} });
    }
  }
  const results = await Promise.allSettled(Object.values(requests).map(async (request) => request()));
  return Object.keys(requests).filter((_name, i) => results[i]?.status === "fulfilled");
}

/** The bytes of SQLite's header for a row of the table, and for an entry of the index by name. */
const ROW_HEADER_BYTES = 15;
const INDEX_HEADER_BYTES = 6;

/** Returns the offsets in the file of each record's payload, and of all that locates it: header, id, name, index entry. */
export function offsetsOfRecords({ table }: RecordNode, image: Buffer): Record<"payload" | "address", number[]> {
  const range = (from: number, end: number) => Array.from({ length: end - from }, (_, i) => from + i);
  const payload: number[] = [];
  const address: number[] = [];
  for (const { id, name, details } of table.page({ bucket: "", name: "" }, 999).versions) {
    // Free space may hold stale copies, which look the same as the live one.
    const texts = offsetsOf(image, details);
    const entries = offsetsOf(image, name + id);
    if (texts.length === 0 || entries.length === 0) throw new Error(`${name} is not in the file`);
    for (const text of texts) payload.push(...range(text, text + details.length));
    for (const row of offsetsOf(image, id + name))
      address.push(...range(row - ROW_HEADER_BYTES, row + id.length + name.length + 7));
    for (const entry of entries) address.push(...range(entry - INDEX_HEADER_BYTES, entry + name.length + id.length));
  }
  return { payload, address };
}

function offsetsOf(image: Buffer, text: string, from = 0): number[] {
  const at = image.indexOf(text, from);
  return at < 0 ? [] : [at, ...offsetsOf(image, text, at + 1)];
}
