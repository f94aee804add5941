import { hash } from "node:crypto";
import { Readable } from "node:stream";
import { settingsIn } from "../../../../src/api/schemas/restore-line.ts";
import type { Listed } from "../../../../src/cli/backup/listing.ts";
import { CurrentSettings } from "../../../../src/cli/backup/restoring/current-settings.ts";
import { savedFormOf } from "../../../../src/cli/backup/restoring/listed-objects.ts";
import { restoreLines } from "../../../../src/cli/backup/restoring/restore-lines.ts";
import { RestoreRun } from "../../../../src/cli/backup/restoring/restore-run.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { BLOCKS, type PublicAccessBlock } from "../../../../src/model/buckets/setting-values.ts";
import type { BucketSettings } from "../../../../src/model/buckets/settings.ts";
import { settingsOfPolicy } from "../../../../src/model/iam/policy/bucket-policy.ts";
import { restoreObject } from "../../../../src/model/objects/restore.ts";
import { allow, deny, forEverybody } from "../../access/policies.ts";
import { versionsIn } from "../../metadata/listed-versions.ts";
import { AS_BOSS } from "./front.ts";
import type { Ledger, Rules } from "./ledger.ts";
import { BUCKETS, NAMES, type Site } from "./site.ts";

const BLOCK = Object.fromEntries(BLOCKS.map((name) => [name, true])) as PublicAccessBlock;
const NO_BODY = { take: () => Readable.from([]), end: async () => undefined };

/** Simulated objects have no bytes. A restore that compares one with its saved version reads these. */
const BYTES = "x";
const CONTENTS = [[hash("sha256", BYTES), BYTES.length]];

/** Uploads, configures, deletes, rolls back and restores, and tells the judge what that grants. */
export class Operator {
  readonly uploads: { bucket: string; path: string; content: string; id: string; atMs: number }[] = [];
  private readonly site: Site;
  private readonly backups = new Map<string, ReturnType<Ledger["save"]> & { lines: Listed[] }>();

  constructor(site: Site) {
    this.site = site;
  }

  async upload(bucket: string): Promise<void> {
    const { site } = this;
    const name = site.machines.pick(NAMES);
    const acl = site.machines.chance(0.4) ? ("public-read" as const) : undefined;
    const content = site.ledger.upload(bucket, name, acl !== undefined);
    site.note("upload", `${content} as ${bucket}/${name} ${acl ?? ""}`);
    const object = { bucket, name, acl, type: null, headers: {}, metadata: { content }, expiresMs: null };
    const { version } = await site.must(({ objects }) => objects.put(object, {} as never));
    this.uploads.push({ bucket, path: `/files/${bucket}/${name}`, content, id: version.id, atMs: site.machines.nowMs });
  }

  async setPolicy(bucket: string): Promise<void> {
    const isPublic = this.site.machines.chance(0.4);
    const deniesPay = this.site.machines.chance(0.6);
    const statements = [
      ...(isPublic ? [allow("GetObject", `${bucket}/*`)] : []),
      ...(deniesPay ? [deny("GetObject DeleteObject", `${bucket}/pay/*`)] : []),
    ];
    const none = { policy: null, publicPrefixes: [] };
    await this.set(
      bucket,
      { isPublic, deniesPay },
      statements.length > 0 ? settingsOfPolicy(forEverybody(...statements), bucket) : none,
    );
  }

  async setBlock(bucket: string): Promise<void> {
    const isOn = this.site.machines.chance(0.7);
    if (this.site.machines.chance(0.5))
      await this.set(bucket, { isBlocked: isOn }, { publicAccessBlock: isOn ? BLOCK : undefined });
    else await this.set(bucket, { enforcesOwner: isOn }, { ownership: isOn ? "BucketOwnerEnforced" : undefined });
  }

  private async set(bucket: string, rules: Partial<Rules>, settings: Partial<BucketSettings>): Promise<void> {
    this.site.note("settings", `${bucket} ${JSON.stringify(rules)}`);
    await this.site.must(({ objects }) => objects.bucketRequests.set(bucket, settings));
    this.site.ledger.set(bucket, rules);
  }

  async create(bucket: string): Promise<void> {
    if (this.site.machines.chance(0.8))
      await this.site.must(({ objects }) => objects.bucketRequests.create(bucket, {}));
    if (this.site.machines.chance(0.7)) await this.setPolicy(bucket);
    if (this.site.machines.chance(0.3)) await this.setBlock(bucket);
  }

  /** As a lifecycle rule does, which no policy limits. */
  async empty(bucket: string): Promise<void> {
    this.site.note("emptied", bucket);
    for (const name of NAMES) await this.site.must(({ objects }) => objects.remove(bucket, name));
  }

  async enableVersioning(bucket: string): Promise<void> {
    this.site.note("versioning", bucket);
    await this.site.must(({ objects }) => objects.bucketRequests.set(bucket, { versioning: "Enabled" }));
  }

  /** Like an S3 client, the operator is content to hear that the bucket does not exist. */
  async deleteBucket(bucket: string): Promise<void> {
    await this.empty(bucket);
    await this.destroyVersions(bucket);
    this.site.note("bucket deleted", bucket);
    if (await this.site.must(({ objects }) => objects.bucketRequests.exists(bucket)))
      await this.site.must(({ send }) => send(`POST /files/${bucket}/?delete`, AS_BOSS));
    this.site.ledger.deleteBucket(bucket);
  }

  /** Deletes a bucket, and sometimes leaves it to an upload to create the next one. */
  async replaceBucket(bucket: string): Promise<void> {
    await this.deleteBucket(bucket);
    if (this.site.machines.chance(0.6)) await this.create(bucket);
  }

  private async destroyVersions(bucket: string): Promise<void> {
    await this.site.must(async ({ objects: { history } }) => {
      const { files } = await history.list(bucket, { limit: 1_000 });
      for (const version of files.toReversed()) await history.change(version, { kind: "destroy", mayBypass: false });
      if (files.length > 0) this.site.note("versions destroyed", bucket);
    });
  }

  async rollBack(): Promise<void> {
    const { bucket, path, id, content } = this.site.machines.pick(this.uploads);
    const result = await this.site.operate(({ send }) => send(`POST ${path}?restore=${id}`, AS_BOSS));
    this.site.note(result instanceof CaskError ? "rollback refused" : "rollback", content);
    this.site.ledger.rollBack(bucket, content, !(result instanceof CaskError));
  }

  async backUp(): Promise<void> {
    this.site.note("backup");
    for (const bucket of BUCKETS)
      this.backups.set(bucket, { ...this.site.ledger.save(bucket), lines: await this.linesOf(bucket) });
  }

  /** Runs the code of `cask restore`, for a whole bucket or a prefix. */
  async restore(bucket: string): Promise<void> {
    const { site } = this;
    const saved = this.backups.get(bucket);
    const lines = await this.linesOf(bucket);
    if (!saved) return;
    const prefix = site.machines.pick(["", "", "pay/", "logo"]);
    site.note("restore", `${bucket}/${prefix}`);
    if (prefix === "" && !lines.some((line) => line.kind === "current") && saved.rules.isPublic)
      site.ledger.set(bucket, { isPublic: true });
    const store = async (body: AsyncGenerator<Buffer>) => {
      const { settings, file, expected } = JSON.parse(String((await body.next()).value));
      if (settings) return site.must(({ objects }) => objects.bucketRequests.set(bucket, settingsIn(settings)));
      site.note("object restored", `${file.metadata.content} ${file.acl ?? ""}`);
      site.ledger.place(bucket, saved.placements, file.metadata.content);
      await site.operate(({ objects }) => restoreObject(file, NO_BODY, { objects, expected } as never));
    };
    let earlier = Promise.resolve();
    const send = (_path: string, { body }: { body?: () => AsyncGenerator<Buffer> }) => {
      if (!body) return Promise.resolve(new Response(BYTES));
      earlier = earlier.then(() => store(body()));
      return earlier;
    };
    const clock = site.frontOf(site.healthy).clock;
    const onProblem = (text: string) => site.note("object left out", text);
    const options = { cask: { requests: { send } }, place: `${bucket}/${prefix}`, bytesPerSecond: 1, clock, onProblem };
    const cluster = await CurrentSettings.read(Readable.from(lines));
    const sources = { cluster, metadata: lines, lost: { count: 0, has: () => false, blobs: [] } };
    const snapshot = saved.lines.map((line) =>
      line.kind === "current" ? { ...line, file: savedFormOf(line.file), id: line.file.id, contents: CONTENTS } : line,
    );
    await restoreLines(new RestoreRun(options as never, clock), snapshot as never, sources as never);
  }

  private linesOf(bucket: string): Promise<Listed[]> {
    return this.site.must(async ({ objects }) => {
      const files = versionsIn(await objects.listForBackup({ withNoncurrent: false }))
        .filter((file) => file.bucket === bucket)
        .map((file) => ({ kind: "current", file }));
      const { buckets } = objects;
      const settings = {
        kind: "bucket",
        bucket,
        settings: buckets.settings(bucket),
        hasSettings: buckets.hasSettings(bucket),
      };
      return JSON.parse(JSON.stringify(buckets.exists(bucket) ? [settings, ...files] : []));
    });
  }
}
