import { hash } from "node:crypto";
import { tooFewReplicas } from "../../../../src/dht/blobs/put.ts";
import type { BucketSettings } from "../../../../src/model/buckets/settings.ts";
import { allow, policy } from "../../access/policies.ts";
import { bodyOf, completeFile, replyTo } from "../names/requests.ts";
import type { Host } from "../sim-cluster.ts";
import type { Node, Site } from "./site.ts";

/** The last two sort differently in UTF-16 and in UTF-8. */
const NAMES = ["a", "a/b", "m", "\u{ff5e}", "\u{1f600}"];

const SEGMENTS_COUNT = 3;
const SEGMENT_BYTES = 36_000;
/** What `rotate` uploads. It outweighs all other data, and the files that describe it. */
export const GENERATION_BYTES = SEGMENTS_COUNT * SEGMENT_BYTES;

/** One write to an object key, a setting or an access key. */
export interface Write {
  /** For an object, the hash of its content. Null: it was deleted. */
  readonly value: string | null;
  /** Null if the request failed. It may then take effect at any time. */
  readonly acknowledgedMs: number | null;
}

/**
 * Changes a cluster in all ways that a backup must notice. The ledger has the writes to the buckets `docs` and `later`, to the
 * tags of `docs`, and to the access keys.
 */
export class Clients {
  readonly ledger = new Map<string, Write[]>();
  /** When each standalone blob was acknowledged, by its hash. */
  readonly blobs = new Map<string, number>();
  generationsCount = 0;
  private readonly site: Site;
  private count = 0;

  constructor(site: Site) {
    this.site = site;
  }

  /** Most objects never change, so that no snapshot shrinks. */
  async begin(): Promise<void> {
    await this.configure("locked", { versioning: "Enabled", objectLock: {} });
    for (let i = 0; i < 12; i++) await this.put(i % 2 ? "docs" : "later", `lasting/${i}`, "lasting ".repeat(50));
  }

  async change(): Promise<void> {
    const { site } = this;
    const bucket = site.pick(["docs", "later"]);
    const name = site.pick(NAMES);
    const changes = [
      () => this.put(bucket, name),
      () => this.put(bucket, name),
      // Such a content may have been pruned since it was last used.
      () => this.put(bucket, name, `recurring ${site.pick([1, 2])}`),
      () => this.remove(bucket, name),
      () => this.remove(bucket, name),
      () => this.postBlob(),
      () => this.postBlob(),
      () => this.postBlob(),
      () => this.putInParts(name),
      () => this.tag(bucket, name),
      () => this.setBucketTag(site.pick(["red", "blue"])),
      () => this.configure("later", { versioning: site.pick(["Enabled", "Suspended"] as const) }),
      () => this.changeUser(),
      () => this.changePolicy(),
      () => this.changeHistory(),
      () => this.changeHistory(),
    ];
    await site.pick(changes)();
  }

  put(bucket: string, name: string, text = `content ${++this.count}`): Promise<void> {
    return this.write(`${bucket}/${name}`, hash("sha256", text), (node) => store(node, bucket, name, text));
  }

  async postBlob(text = `blob ${++this.count}`, host?: Host): Promise<void> {
    const sha1 = hash("sha1", text);
    const post = async ({ blobs }: Node) => {
      const result = await blobs.put.put(bodyOf(Buffer.from(text)));
      if (!result.success) throw tooFewReplicas(result);
    };
    if (await this.send("blob", post, sha1, host)) this.blobs.set(sha1, this.site.nowMs);
  }

  /** Replaces all objects of the bucket `wal` by as many under new keys, as a log shipper does. */
  async rotate(): Promise<void> {
    const generation = ++this.generationsCount;
    for (let i = 0; i < SEGMENTS_COUNT; i++) {
      await this.put("wal", `${generation}/${i}`, `segment ${++this.count}`.padEnd(SEGMENT_BYTES));
      if (generation > 1) await this.remove("wal", `${generation - 1}/${i}`);
    }
    this.site.note("rotation");
  }

  remove(bucket: string, name: string): Promise<void> {
    return this.write(`${bucket}/${name}`, null, ({ objects }) => objects.remove(bucket, name));
  }

  setBucketTag(color: string): Promise<void> {
    return this.write("tags of docs", color, ({ objects }) => objects.bucketRequests.set("docs", { tags: { color } }));
  }

  async configure(bucket: string, settings: Partial<BucketSettings>): Promise<void> {
    await this.send("setting", ({ objects }) => objects.bucketRequests.set(bucket, settings));
  }

  async purge(): Promise<void> {
    await this.send("purge", ({ objects }) => objects.history.purgeDeleted());
  }

  putInParts(name: string): Promise<void> {
    const part = Buffer.from(`part ${++this.count}`);
    return this.write(`docs/${name}`, hash("sha256", part), async (node) => {
      const id = await node.multipart.begin(newObject("docs", name));
      await node.multipart.putPart({ id, number: 1 }, bodyOf(part));
      await completeFile(node, { id, name, parts: [part] });
      this.site.note("multipart upload");
    });
  }

  async tag(bucket: string, name: string): Promise<void> {
    const tags = { number: String(++this.count) };
    await this.send("tags", ({ objects }) => objects.setAttributes(() => objects.find(bucket, name), { tags }));
  }

  private changeUser(): Promise<void> {
    if (this.site.chance(0.4)) return this.write("user bob", null, ({ storedKeys }) => storedKeys.remove("bob"));
    const password = `password ${++this.count}`;
    return this.write("user bob", password, ({ storedKeys }) => storedKeys.putUser("bob", password, false));
  }

  private async changePolicy(): Promise<void> {
    const text = policy(allow("GetObject", `docs/${++this.count}`));
    await this.send("policy", ({ policies }) => policies.put("readers", text));
  }

  private async changeHistory(): Promise<void> {
    const { site } = this;
    await this.send("version", (node) => store(node, "locked", "a", `version ${++this.count}`));
    const event = site.pick(["legal hold", "version destroyed", "re-encryption", "delete marker"]);
    await this.send(event, async ({ objects }) => {
      if (event === "delete marker") return objects.remove("locked", "a");
      const { files } = await objects.history.list("locked", { limit: 3, withParts: true });
      const version = site.pick(files.filter((file) => file.kind === "object"));
      if (!version) return undefined;
      if (event === "legal hold") return objects.history.change(version, { kind: "hold", isOn: site.chance(0.7) });
      if (event === "version destroyed") return objects.history.change(version, { kind: "destroy", mayBypass: true });
      return objects.reencryption.reencrypt(version, objects.keyring.ids[0] as string, new AbortController().signal);
    });
  }

  private async write(subject: string, value: string | null, request: (node: Node) => Promise<unknown>): Promise<void> {
    const isDone = await this.send(value === null ? "deletion" : "write", request, `${subject} ${value}`);
    const earlier = this.ledger.get(subject) ?? [{ value: null, acknowledgedMs: 0 }];
    this.ledger.set(subject, [...earlier, { value, acknowledgedMs: isDone ? this.site.nowMs : null }]);
  }

  private async send(
    event: string,
    request: (node: Node) => Promise<unknown>,
    detail = "",
    through?: Host,
  ): Promise<boolean> {
    const { site } = this;
    const host = through ?? site.pick(site.hosts.filter(({ run }) => run?.ready)) ?? site.first;
    const reply = await replyTo(() => site.ask(host, request));
    site.note(reply.kind === "done" ? event : `${event} ${reply.code}`, `${detail} at ${host.uuid}`);
    return reply.kind === "done";
  }
}

function newObject(bucket: string, name: string) {
  return { bucket, name, type: null, headers: {}, metadata: {}, expiresMs: null };
}

function store({ objects }: Node, bucket: string, name: string, text: string) {
  return objects.put(newObject(bucket, name), bodyOf(Buffer.from(text)));
}
