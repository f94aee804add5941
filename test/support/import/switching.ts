/**
 * A move in which each bucket is switched at a random moment, and the operator makes every mistake: runs are cut off or
 * lack the master key, a second server is imported from the same address, and the source is emptied before a last run.
 */

import assert from "node:assert/strict";
import { allow, forEverybody } from "../access/policies.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import type { Credentials } from "../s3/signed-request.ts";
import { keyOf, Writer } from "../takeover/sample.ts";
import { CASK, Server } from "../takeover/server.ts";
import { type BucketView, type Endpoint, KEYS, NO_OBJECT, settingsOf, viewOf } from "./bucket-view.ts";
import { startImport } from "./command.ts";
import { Relay } from "./relay.ts";

export interface MovedSource extends Endpoint {
  readonly key: Credentials;
  readonly hasVersioning: boolean;
  readonly hasPolicies: boolean;
  /** Set for MinIO, which also has users, encryption and rules for delete markers. */
  readonly minio?: Server;
}

export interface MoveOptions {
  readonly seed: number;
  readonly roundCount: number;
  readonly source: MovedSource;
  /** Has buckets with the same names, and sometimes answers at the source's address. */
  readonly stranger: Endpoint & { readonly key: Credentials };
  readonly folder: string;
}

const BUCKETS = ["plain", "history", "suspended"];
const USER = "reader";
const TAGS = (Value: string) => ({ TagSet: [{ Key: "k", Value }] });

interface State {
  readonly view: BucketView | undefined;
  readonly settings: Awaited<ReturnType<typeof settingsOf>>;
}

interface Ledger {
  /** The round after which a client changes the bucket in cask. */
  readonly switchRound: number;
  isSwitched: boolean;
  /** The keys that cask has had. */
  readonly keys: Set<string>;
}

export class SwitchingMove {
  private readonly options: MoveOptions;
  private readonly random: SeededRandom;
  private readonly ledgers = new Map<string, Ledger>();
  /** The bodies that the source has served anonymously, or that a client has published in cask. */
  private readonly published = new Set<string>();
  private readonly actions: string[] = [];
  private bodyCount = 0;
  private copiedCount = 0;
  private hasUser = false;
  private cask!: Server;
  private relay!: Relay;

  constructor(options: MoveOptions) {
    this.options = options;
    this.random = new SeededRandom(options.seed);
    for (const bucket of BUCKETS) {
      const switchRound = 1 + Math.floor(this.random.next() * (options.roundCount - 1));
      this.ledgers.set(bucket, { switchRound, isSwitched: false, keys: new Set() });
    }
  }

  /** Rejects with the first violation, and the actions before it. */
  async run(): Promise<void> {
    const { source, folder, roundCount } = this.options;
    const keyRound = source.minio ? Math.floor(this.random.next() * roundCount) : 0;
    this.relay = await Relay.start(source.url);
    try {
      await this.setUp();
      this.cask = await Server.start(CASK, folder, { MINIO_KMS_SECRET_KEY: undefined });
      for (let round = 0; round < roundCount; round++) {
        if (source.minio && round === keyRound) {
          this.actions.push("cask gets the master key");
          await this.cask.stop();
          this.cask = await Server.start(CASK, folder);
        }
        await this.playRound(round);
      }
      assert(this.copiedCount > 0, "no run has copied anything");
      await this.emptySource();
      await this.importAndJudge({ deletes: true });
    } catch (error) {
      throw new Error(`${(error as Error).stack}\n\nafter:\n${this.actions.join("\n")}`);
    } finally {
      this.relay.close();
    }
  }

  private async playRound(round: number): Promise<void> {
    for (let i = 0; i < 14; i++) await this.changeSource();
    const cutAfter = this.chance(0.3) ? 20 + Math.floor(this.random.next() * 50) : undefined;
    await this.importAndJudge({ deletes: this.chance(0.5), cutAfter });
    if (round === 1) await this.importStranger();
    for (const [bucket, ledger] of this.ledgers) {
      if (round < ledger.switchRound) continue;
      // Operators are told to make a last run, but they don't always.
      if (!ledger.isSwitched && this.chance(0.5)) await this.importAndJudge({ deletes: true });
      await this.changeCask(bucket, ledger);
    }
  }

  private async setUp(): Promise<void> {
    const { source, stranger } = this.options;
    for (const Bucket of BUCKETS) {
      await source.s3.createBucket({ Bucket });
      if (source.hasVersioning && Bucket !== "plain")
        await source.s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
    }
    await stranger.s3.createBucket({ Bucket: "plain" });
    await stranger.s3.putObject({ Bucket: "plain", Key: "stranger", Body: "of the stranger" });
    if (!source.minio) return;
    await source.s3.putObject({ Bucket: "suspended", Key: "a", Body: "before the suspension" });
    await source.s3.putBucketVersioning({ Bucket: "suspended", VersioningConfiguration: { Status: "Suspended" } });
    const Rules = [
      { ID: "a", Status: "Enabled", Filter: {}, Expiration: { ExpiredObjectDeleteMarker: true } } as const,
    ];
    await source.s3.putBucketLifecycleConfiguration({ Bucket: "history", LifecycleConfiguration: { Rules } });
    await this.toggleUser(source.minio);
  }

  private async changeSource(): Promise<void> {
    const { source } = this.options;
    const { s3 } = source;
    const Bucket = this.pick(BUCKETS);
    // The last keys first appear late, so that a switched bucket is offered new ones.
    const Key = this.pick(this.ledgers.get(Bucket)?.isSwitched ? KEYS : KEYS.slice(0, -2));
    const share = this.random.next();
    const did = (what: string) => this.actions.push(`source: ${what} ${Bucket}/${Key}`);
    if (share < 0.5) {
      const ServerSideEncryption = source.minio && this.chance(0.15) ? "AES256" : undefined;
      const Body = this.newBody();
      did(`put ${Body} ${ServerSideEncryption ?? ""}`);
      await s3.putObject({ Bucket, Key, Body, ServerSideEncryption });
    } else if (share < 0.7) {
      did("delete");
      await s3.deleteObject({ Bucket, Key });
    } else if (share < 0.8 && source.hasVersioning && Bucket !== "plain") {
      const { Versions = [], DeleteMarkers = [] } = await s3.listObjectVersions({ Bucket });
      const version = this.pick([...Versions, ...DeleteMarkers]);
      this.actions.push(`source: delete ${Bucket}/${version?.Key} version ${version?.VersionId}`);
      if (version) await s3.deleteObject({ Bucket, Key: version.Key, VersionId: version.VersionId });
    } else if (share < 0.95 && source.hasPolicies) {
      const prefix = this.pick(["", "a", "e", null]);
      this.actions.push(`source: publish ${Bucket}/${prefix}`);
      if (prefix === null)
        await s3.deleteBucketPolicy({ Bucket }).catch(() => undefined); // it may have none
      else await s3.putBucketPolicy({ Bucket, Policy: forEverybody(allow("GetObject", `${Bucket}/${prefix}*`)) });
    } else if (source.minio) {
      await this.toggleUser(source.minio);
    }
  }

  private async toggleUser(minio: Server): Promise<void> {
    const writer = new Writer(minio);
    this.hasUser = !this.hasUser;
    this.actions.push(`source: ${this.hasUser ? "add" : "remove"} the user`);
    if (!this.hasUser) return writer.send(`DELETE /minio/admin/v3/remove-user?accessKey=${USER}`);
    await writer.admin(`add-user?accessKey=${USER}`, { secretKey: keyOf(USER).secret, status: "enabled" });
    await writer.attach(USER, "readonly");
  }

  private async changeCask(Bucket: string, ledger: Ledger): Promise<void> {
    const { s3 } = this.cask;
    const view = await viewOf(this.cask, Bucket);
    if (!view) return;
    const Key = this.pick(KEYS.filter((key) => view.objects[key]?.current !== undefined));
    const kind = this.pick(Key === undefined ? ["put", "publish"] : ["put", "delete", "tag", "publish"]);
    this.actions.push(`cask: ${kind} ${Bucket}/${Key ?? "a"}`);
    if (kind === "put") await s3.putObject({ Bucket, Key: Key ?? "a", Body: this.newBody() });
    if (kind === "delete") await s3.deleteObject({ Bucket, Key });
    if (kind === "tag") await s3.putObjectTagging({ Bucket, Key, Tagging: TAGS(this.newBody()) });
    if (kind === "publish") {
      // The source never allows listings. Sending a policy that the bucket has already would change nothing.
      const Policy = forEverybody(allow("GetObject", `${Bucket}/*`), allow("ListBucket", Bucket));
      await s3.putBucketPolicy({ Bucket, Policy });
    }
    if (kind === "put") ledger.keys.add(Key ?? "a");
    ledger.isSwitched = true;
    for (const body of (await viewOf(this.cask, Bucket))?.publicBodies ?? []) this.published.add(body);
  }

  private async emptySource(): Promise<void> {
    const { s3, minio } = this.options.source;
    this.actions.push("the source is emptied");
    for (const Bucket of BUCKETS) {
      for (const Key of KEYS) await s3.deleteObject({ Bucket, Key });
    }
    await s3.deleteBucket({ Bucket: "plain" });
    if (minio && this.hasUser) await this.toggleUser(minio);
  }

  private async importStranger(): Promise<void> {
    const { source, stranger } = this.options;
    const before = await this.statesInCask();
    // Before the first bucket is claimed, the name is free for anybody.
    if (!before.get("plain")?.view) return;
    this.actions.push("import the stranger");
    this.relay.target = stranger.url;
    const { exitCode } = await startImport({ url: this.relay.url, key: stranger.key }, this.cask, "--delete", "--yes")
      .ended;
    this.relay.target = source.url;
    assert.equal(exitCode, 1);
    assert.deepEqual(await this.statesInCask(), before, "another account has changed the buckets");
  }

  /** `cutAfter`: the command is killed at this request to the source. */
  private async importAndJudge({ deletes, cutAfter }: { deletes: boolean; cutAfter?: number | undefined }) {
    const { source } = this.options;
    const before = await this.statesInCask();
    const couldLogIn = await this.canLogIn();
    const flags = deletes ? ["--delete", "--yes"] : [];
    const { child, ended } = startImport({ url: this.relay.url, key: source.key }, this.cask, ...flags);
    let requestCount = 0;
    this.relay.change = (_line, response) => {
      if (++requestCount === cutAfter) child.kill("SIGKILL");
      return response;
    };
    const { exitCode, output, totals } = await ended;
    this.copiedCount += totals.copied ?? 0;
    this.relay.passAll();
    this.actions.push(`import ${flags}: exit code ${exitCode}\n${output.replaceAll(/^Note.*\n/gm, "")}`);
    await this.cask.wake("lifecycle");

    const after = await this.statesInCask();
    for (const [bucket, ledger] of this.ledgers) {
      const inSource = await viewOf(source, bucket);
      for (const body of inSource?.publicBodies ?? []) this.published.add(body);
      this.judge(bucket, ledger, { before: before.get(bucket) as State, after: after.get(bucket) as State, inSource });
      if (exitCode === 0) assertEqual(bucket, ledger, after.get(bucket)?.view, inSource);
    }
    const isAnySwitched = [...this.ledgers.values()].some(({ isSwitched }) => isSwitched);
    if (isAnySwitched && couldLogIn) assert(await this.canLogIn(), "the user was locked out after the switch");
    if (exitCode === 0) assert.equal(await this.canLogIn(), this.hasUser, "exit code 0, but the users differ");
  }

  private judge(
    bucket: string,
    ledger: Ledger,
    { before, after, inSource }: { before: State; after: State; inSource: BucketView | undefined },
  ): void {
    for (const body of after.view?.publicBodies ?? [])
      assert(this.published.has(body), `${bucket}: ${body} is public only in cask`);
    if (ledger.isSwitched) assert.deepEqual(after.settings, before.settings, `${bucket}: changed after the switch`);

    for (const key of KEYS) {
      const was = before.view?.objects[key] ?? NO_OBJECT;
      const is = after.view?.objects[key] ?? NO_OBJECT;
      if (was.versions.length > 0) ledger.keys.add(key);
      if (ledger.isSwitched && ledger.keys.has(key))
        assert.deepEqual(is, was, `${bucket}/${key}: changed after the switch`);
      const mayBeCurrent = [was.current, inSource?.objects[key]?.current];
      assert(mayBeCurrent.includes(is.current), `${bucket}/${key}: ${is.current} has become current`);
      if (is.versions.length > 0) ledger.keys.add(key);
      else if (!ledger.isSwitched) ledger.keys.delete(key);
    }
  }

  private async statesInCask(): Promise<Map<string, State>> {
    const states = new Map<string, State>();
    for (const bucket of BUCKETS)
      states.set(bucket, { view: await viewOf(this.cask, bucket), settings: await settingsOf(this.cask.s3, bucket) });
    return states;
  }

  private async canLogIn(): Promise<boolean> {
    return (await this.cask.send("GET /plain/absent", "", {}, keyOf(USER))).code !== "InvalidAccessKeyId";
  }

  private newBody(): string {
    return `body${++this.bodyCount}`;
  }

  private chance(probability: number): boolean {
    return this.random.next() < probability;
  }

  private pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random.next() * choices.length)] as T;
  }
}

/** After the switch, cask may also have objects of its clients. */
function assertEqual(bucket: string, { isSwitched }: Ledger, inCask?: BucketView, inSource?: BucketView): void {
  const message = `${bucket}: exit code 0, but cask differs from the source`;
  if (!isSwitched) assert.deepEqual(inCask, inSource, message);
  for (const [key, object] of Object.entries(inSource?.objects ?? {})) {
    if (object.versions.length > 0) assert.deepEqual(inCask?.objects[key], object, message);
  }
}
