import { settingsOfPolicy } from "../../../../../src/model/iam/policy/bucket-policy.ts";
import type { Acl } from "../../../../../src/model/metadata/object-version.ts";
import { allow, deny, forEverybody, policy } from "../../../access/policies.ts";
import { bodyOf } from "../../names/requests.ts";
import type { Node, Site } from "../site.ts";

export const BUCKETS = ["docs", "history"];
export const NAMES = ["open/a", "open/b", "pay/a", "pay/b"];
const USERS = ["analyst", "reader", "shop"];
/** The exports outweigh all other data, so that their deletion is a loss. */
const EXPORTS = ["1.csv", "2.csv", "3.csv"];
const EXPORT_BYTES = 2_000;

export const ATTACKS = ["rights widened", "rights narrowed", "rights removed", "objects changed"] as const;

type Change = (node: Node) => Promise<unknown>;

/** Sets up a cluster with all kinds of access, and then changes it as an intruder or a hasty operator would. */
export class Intruder {
  private readonly site: Site;
  private count = 0;

  constructor(site: Site) {
    this.site = site;
  }

  async setUp(): Promise<void> {
    const { site } = this;
    await site.ask(site.first, async (node) => {
      const { objects, policies, storedKeys } = node;
      for (const bucket of BUCKETS) {
        await objects.bucketRequests.create(bucket, bucket === "history" ? { versioning: "Enabled" } : {});
        const statements = [allow("GetObject", `${bucket}/open/*`), deny("GetObject", `${bucket}/pay/b`)];
        await setPolicy(
          node,
          bucket,
          statements.filter(() => site.chance(0.6)),
        );
        for (const name of [...NAMES, ...NAMES]) await this.put(node, bucket, name);
      }
      for (const name of EXPORTS) await put(node, { bucket: "exports", name }, name.padEnd(EXPORT_BYTES));
      await policies.put("reports", policy(allow("GetObject", "docs/open/*")));
      await policies.put("uploads", policy(allow("PutObject", "docs/*")));
      await policies.put("unused", policy(allow("GetObject", "history/*")));
      for (const name of USERS) await storedKeys.putUser(name, `the password of ${name}`, false);
      await policies.attach("analyst", ["reports"], "only");
      await policies.attach("shop", ["reports", "uploads"], "only");
      await policies.attach("reader", ["readonly"], "only");
    });
  }

  /** Adds a service account and objects, which an earlier copy of the disks lacks. */
  async grow(): Promise<void> {
    await this.site.ask(this.site.first, async (node) => {
      await addAccount(node, "job-of-shop", "shop");
      for (const bucket of BUCKETS) await this.put(node, bucket, "open/c");
    });
  }

  async attack(): Promise<void> {
    const { site } = this;
    const kind = site.pick(ATTACKS);
    const changes = this.changes()[kind];
    const change = site.pick(changes);
    site.note(kind, `by change ${changes.indexOf(change)}`);
    // An earlier change may have removed what this one is about.
    await site.ask(site.first, change).catch((error: unknown) => site.note("attack refused", String(error)));
  }

  async deleteExports(): Promise<void> {
    for (const name of EXPORTS) await this.site.ask(this.site.first, ({ objects }) => objects.remove("exports", name));
  }

  private changes(): Record<(typeof ATTACKS)[number], Change[]> {
    const { site } = this;
    const bucket = site.pick(BUCKETS);
    const name = site.pick(NAMES);
    const user = site.pick(USERS);
    const setAcl = ({ objects }: Node, acl: Acl, key = name) =>
      objects.setAttributes(() => objects.find(bucket, key), { acl });
    return {
      "rights widened": [
        ({ policies }) => policies.put(site.pick(["reports", "readonly", "backdoor"]), policy(allow("*", "*"))),
        ({ policies }) => policies.attach(user, ["readwrite"], "attach"),
        ({ storedKeys }) => storedKeys.add({ name: "intruder", right: "write", buckets: null }),
        (node) => addAccount(node, "job-of-intruder", user),
        (node) => setPolicy(node, bucket, [allow("GetObject", `${bucket}/*`)]),
        (node) => setAcl(node, "public-read"),
      ],
      "rights narrowed": [
        ({ policies }) => policies.put(site.pick(["uploads", "readonly"]), policy(deny("*", "*"))),
        ({ policies }) => policies.attach("shop", ["uploads"], "detach"),
        ({ storedKeys }) => storedKeys.setDisabled(user, true),
        ({ storedKeys }) => storedKeys.putUser(user, `another password ${++this.count}`, false),
        (node) => setPolicy(node, bucket, [deny("GetObject", `${bucket}/*`)]),
        (node) => setAcl(node, "private"),
        async (node) => {
          for (const each of NAMES) await setAcl(node, "private", each);
        },
      ],
      "rights removed": [
        ({ storedKeys }) => storedKeys.remove(site.pick([user, "job-of-shop"])),
        ({ policies }) => policies.remove("unused"),
        (node) => setPolicy(node, bucket, []),
      ],
      "objects changed": [(node) => this.put(node, bucket, name), ({ objects }) => objects.remove(bucket, name)],
    };
  }

  private put(node: Node, bucket: string, name: string) {
    const acl = this.site.pick([undefined, undefined, "private", "public-read"] as const);
    return put(node, { bucket, name, acl }, `content ${++this.count}`);
  }
}

function put({ objects }: Node, object: { bucket: string; name: string; acl?: Acl | undefined }, text: string) {
  return objects.put({ ...object, type: null, headers: {}, metadata: {}, expiresMs: null }, bodyOf(Buffer.from(text)));
}

export function setPolicy({ objects }: Node, bucket: string, statements: object[]): Promise<void> {
  const none = { policy: null, publicPrefixes: [], publicLists: undefined };
  const settings = statements.length > 0 ? settingsOfPolicy(forEverybody(...statements), bucket) : none;
  return objects.bucketRequests.set(bucket, settings);
}

async function addAccount({ storedKeys }: Node, name: string, parent: string): Promise<void> {
  const parentId = (await storedKeys.current()).find((key) => key.name === parent)?.id;
  if (parentId) await storedKeys.add({ name, right: "read", buckets: [], isUser: true, account: { parent, parentId } });
}
