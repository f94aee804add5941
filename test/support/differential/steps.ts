import { hash } from "node:crypto";
import { allow, deny, forEverybody, policy } from "../access/policies.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import type { Credentials } from "../s3/signed-request.ts";
import { ROOT } from "./servers.ts";

export interface Step {
  readonly operation: string;
  readonly who: Credentials | null;
  readonly method: string;
  readonly path: string;
  readonly bucket?: string;
  readonly key?: string | undefined;
  readonly query?: Record<string, string>;
  readonly headers?: Record<string, string>;
  /** An object is encrypted as the admin API demands. */
  readonly body?: string | object;
}

const identity = (name: string) => ({ name, secret: `secret-of-${name}` });
const ANN = identity("ann");
const BOB = identity("bob");
const JOB = identity("job");

const KEYS = [
  "a",
  "/a",
  "ann/1",
  "bob/1",
  "/ann/2",
  "pay/2026/1.csv",
  "today's.txt",
  "a b+c",
  "100%",
  "q?x=1&y",
  "<é>日本",
  'say "hi"',
  "a.b~(1)*",
  "page.html",
];
const RARE_KEYS = ["a//b", "a/../b", "ann/"];
const PREFIXES = ["", "", "a", "ann/", "/ann/", "pay/", "to", "none/"];
const ON_OBJECTS = [
  "GetObject",
  "PutObject",
  "DeleteObject",
  "GetObjectTagging",
  "PutObjectTagging",
  "AbortMultipartUpload",
];
const ACTIONS = [
  ...ON_OBJECTS,
  "*",
  "*",
  "Get*",
  "ListBucket",
  "GetBucketLocation",
  "GetObjectVersion",
  "PutBucketPolicy",
];
const UPLOAD_HEADERS = {
  "x-amz-meta-color": "light blue",
  "cache-control": "no-store",
  "x-amz-acl": "public-read",
  "x-amz-tagging": "team=shop",
  "x-amz-storage-class": "REDUCED_REDUNDANCY",
};
const REFERER = "https://shop.example/";
const PART = "the only part";

export function encoded(text: string): string {
  return encodeURIComponent(text).replaceAll(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`);
}

const bare = (key: string) => key.replace(/^\//, "");
const xmlText = (text: string) => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");

function admin(line: string, query: Step["query"] = {}, body: Step["body"] = ""): Step {
  const [method = "", operation = ""] = line.split(" ");
  return { operation, who: ROOT, method, path: `/minio/admin/v3/${operation}`, query, body };
}

/** Runs once: the service account outlasts the sequences, because its creation is slow. */
export const SETUP = [
  admin("PUT add-user", { accessKey: ANN.name }, { secretKey: ANN.secret, status: "enabled" }),
  admin("PUT add-service-account", {}, { targetUser: ANN.name, accessKey: JOB.name, secretKey: JOB.secret }),
];

/** The random requests of one seed. They use a bucket of their own. */
export class Steps {
  /** The steps for which both servers have returned an id, by label. */
  readonly labelled = new Map<string, Step>();
  /** The steps that succeeded on both. */
  readonly done: Step[] = [];
  private readonly random: SeededRandom;
  private readonly bucket: string;
  private readonly keys: string[];

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.bucket = `seed-${seed}`;
    this.keys = Array.from({ length: 5 }, () => this.pick(this.chance(0.02) ? RARE_KEYS : KEYS));
  }

  /** It begins by resetting the identities, and ends by reading the whole state. */
  *all(count: number): Generator<Step> {
    yield this.s3("CreateBucket PUT", { who: ROOT });
    for (const user of [ANN, BOB]) yield* [this.addUser(user), this.putUserPolicy(user), this.attach(user, user.name)];
    yield this.limitAccount();
    if (this.chance(0.5)) yield { ...this.putVersioning("Enabled"), who: ROOT };
    for (let i = 0; i < count; i++) {
      const kind = this.random.next();
      const step =
        kind < 0.66 ? this.onObject() : kind < 0.74 ? this.onUpload() : kind < 0.95 ? this.onBucket() : this.ofAdmin();
      const isRisky = this.mayEndSequence(step);
      if (isRisky && this.chance(0.95)) continue;
      yield step;
      // MinIO reports a delete marker even if it has added none, so the responses don't show that the states differ.
      if (isRisky && step.operation !== "DeleteBucket" && this.done.at(-1) === step) return;
    }
    yield this.s3("DeleteBucketPolicy DELETE", { who: ROOT, query: { policy: "" } });
    yield this.s3("ListObjectVersions GET", { who: ROOT, query: { versions: "" } });
    for (const key of this.keys) yield this.s3("GetObject GET", { who: ROOT, key });
  }

  /** These are rare, so that most sequences run to their end. */
  private mayEndSequence({ operation, key, body, query }: Step): boolean {
    if (operation === "DeleteBucket") return !this.done.some((each) => each.operation === "PutObject");
    if (!/^DeleteObjects?$/.test(operation) || query?.["versionId"]) return false;
    const names = (step: Partial<Step>, name: string) =>
      bare(step.key ?? "") === bare(name) || `${step.body}`.replaceAll(">/", ">").includes(`>${xmlText(bare(name))}<`);
    const exists = (name: string) =>
      this.done.findLast((each) => names(each, name) && /^(Put|Delete)Objects?$/.test(each.operation))?.method ===
      "PUT";
    const hasVersioning = this.done.some((each) => each.operation === "PutBucketVersioning");
    return hasVersioning && !this.keys.filter((name) => names({ key, body: body ?? "" }, name)).every(exists);
  }

  private onObject(): Step {
    const key = this.pick(this.keys);
    const old = this.earlier(false);
    const target = old && this.chance(0.3) ? { key: old.key, query: { versionId: old.label } } : { key, query: {} };
    const tagging = { ...target, query: { ...target.query, tagging: "" } };
    const put = () =>
      this.s3("PutObject PUT", {
        key,
        headers: { ...this.uploadHeaders(), ...this.some({ "if-none-match": "*" }, 0.1) },
        body: this.random.hex(this.pick([0, 2, 9])),
      });
    const get = () =>
      this.s3("GetObject GET", {
        ...target,
        headers: this.some({ range: this.pick(["bytes=1-2", "bytes=-3", "bytes=99-"]), "if-match": '"other"' }, 0.1),
      });
    const source =
      this.pathOf(target.key) + ("versionId" in target.query ? `?versionId=${target.query.versionId}` : "");
    const listed = [key, ...[this.pick(this.keys)].filter((other) => bare(other) !== bare(key))].map(
      (each) => `<Object><Key>${xmlText(each)}</Key></Object>`,
    );
    return this.pick([
      ...[put, put, put, put, get, get, get],
      () => this.s3("HeadObject HEAD", target),
      () => this.s3("DeleteObject DELETE", target),
      () => this.s3("DeleteObjects POST", { query: { delete: "" }, body: `<Delete>${listed.join("")}</Delete>` }),
      () =>
        this.s3("CopyObject PUT", {
          key: this.pick(this.keys),
          headers: {
            "x-amz-copy-source": source,
            ...(this.chance(0.3) && { "x-amz-metadata-directive": "REPLACE", "content-type": "text/csv" }),
          },
        }),
      () => this.s3("PutObjectTagging PUT", { ...tagging, body: this.tags() }),
      () => this.s3(this.chance(0.8) ? "GetObjectTagging GET" : "DeleteObjectTagging DELETE", tagging),
    ])();
  }

  private onUpload(): Step {
    const upload = this.earlier(true);
    if (!upload || this.chance(0.15))
      return this.s3("CreateMultipartUpload POST", {
        key: this.pick(this.keys),
        query: { uploads: "" },
        headers: this.uploadHeaders(),
      });
    const target = { key: upload.key, query: { uploadId: upload.label } };
    const part = () =>
      this.s3("UploadPart PUT", { ...target, query: { ...target.query, partNumber: "1" }, body: PART });
    const body = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${hash("md5", PART)}</ETag></Part></CompleteMultipartUpload>`;
    const complete = () => this.s3("CompleteMultipartUpload POST", { ...target, body });
    return this.pick([
      part,
      part,
      part,
      complete,
      complete,
      () => this.s3("ListParts GET", target),
      () => this.s3("AbortMultipartUpload DELETE", target),
    ])();
  }

  private onBucket(): Step {
    const query = {
      prefix: this.pick(PREFIXES),
      ...this.some({ delimiter: "/", "encoding-type": "url", "max-keys": "2" }, 0.3),
    };
    const setting =
      (line: string, name: string, body = "") =>
      () =>
        this.s3(line, { query: { [name]: "" }, body });
    const lists = [
      () => this.s3("ListObjects GET", { query }),
      () => this.s3("ListObjectsV2 GET", { query: { ...query, "list-type": "2" } }),
      () => this.s3("ListObjectVersions GET", { query: { ...query, versions: "" } }),
    ];
    return this.pick([
      ...lists,
      ...lists,
      setting("PutBucketPolicy PUT", "policy", this.bucketPolicy()),
      setting("PutBucketPolicy PUT", "policy", this.bucketPolicy()),
      setting(this.pick(["GetBucketPolicy GET", "DeleteBucketPolicy DELETE"]), "policy"),
      setting("GetBucketLocation GET", "location"),
      this.pick([setting("PutBucketTagging PUT", "tagging", this.tags()), setting("GetBucketTagging GET", "tagging")]),
      this.pick([
        setting("GetBucketVersioning GET", "versioning"),
        () => this.putVersioning(this.pick(["Enabled", "Suspended"])),
      ]),
      () => this.s3(this.pick(["HeadBucket HEAD", "CreateBucket PUT", "DeleteBucket DELETE"])),
      () => ({ ...this.s3("ListBuckets GET"), path: "/" }),
    ])();
  }

  private ofAdmin(): Step {
    const user = this.pick([ANN, BOB]);
    const { bucket } = this;
    const step = this.pick([
      () => this.putUserPolicy(user),
      () => this.putUserPolicy(user),
      () => this.attach(user, this.pick([user.name, "readwrite", "readonly", "writeonly", "missing"])),
      () => this.limitAccount(),
      () => this.addUser(user),
      () => admin("PUT set-user-status", { accessKey: user.name, status: this.chance(0.3) ? "disabled" : "enabled" }),
      () => admin(this.chance(0.3) ? "DELETE remove-user" : "GET user-info", { accessKey: BOB.name }),
      () => admin("GET info-canned-policy", { name: this.pick([user.name, "missing"]) }),
      () =>
        this.pick([
          admin("GET get-bucket-quota", { bucket }),
          admin("PUT set-bucket-quota", { bucket }, '{"quota":1000000,"quotatype":"hard"}'),
        ]),
    ])();
    return this.chance(0.1) && step.operation !== "add-user" ? { ...step, who: JOB } : step;
  }

  private addUser({ name, secret }: Credentials): Step {
    return admin("PUT add-user", { accessKey: name }, { secretKey: secret, status: "enabled" });
  }

  private attach({ name }: Credentials, policyName: string): Step {
    return admin("PUT set-user-or-group-policy", { userOrGroup: name, policyName, isGroup: "false" });
  }

  private putUserPolicy({ name }: Credentials): Step {
    return admin("PUT add-canned-policy", { name }, this.userPolicy());
  }

  private limitAccount(): Step {
    return admin("POST update-service-account", { accessKey: JOB.name }, { newPolicy: JSON.parse(this.userPolicy()) });
  }

  private putVersioning(status: string): Step {
    const body = `<VersioningConfiguration><Status>${status}</Status></VersioningConfiguration>`;
    return this.s3("PutBucketVersioning PUT", { query: { versioning: "" }, body });
  }

  private userPolicy(): string {
    const { bucket } = this;
    const resources = [
      "*",
      bucket,
      `${bucket}/*`,
      `${bucket}/*`,
      `${bucket} ${bucket}/*`,
      "seed-*/*",
      `${bucket}/a*`,
      `${bucket}/\${aws:username}/*`,
      `${bucket}/*.???`,
    ];
    const statement = (effect: typeof allow) =>
      effect(`${this.pick(ACTIONS)} ${this.pick(ACTIONS)}`, this.pick(resources), this.condition());
    return policy(statement(allow), statement(allow), statement(allow), ...(this.chance(0.4) ? [statement(deny)] : []));
  }

  private bucketPolicy(): string {
    const { bucket } = this;
    const statement = (effect: typeof allow) =>
      effect(`GetObject ${this.pick(ON_OBJECTS)}`, this.pick([`${bucket}/*`, `${bucket}/a*`]), this.condition());
    const listing = this.chance(0.6) ? [allow("ListBucket GetBucketLocation", bucket)] : [];
    return forEverybody(statement(allow), ...listing, ...(this.chance(0.1) ? [statement(deny)] : []));
  }

  private condition(): object | undefined {
    const address = {
      [this.pick(["IpAddress", "NotIpAddress"])]: { "aws:SourceIp": this.pick(["127.0.0.0/8", "10.0.0.0/8"]) },
    };
    const referer = { [this.pick(["StringLike", "StringNotLike"])]: { "aws:Referer": `${REFERER}*` } };
    return this.chance(0.2) ? this.pick<object>([address, referer]) : undefined;
  }

  private s3(line: string, given: Partial<Step> = {}): Step {
    const [operation = "", method = ""] = line.split(" ");
    const who = this.pick([ROOT, ROOT, ROOT, ANN, BOB, JOB, null]);
    const headers = { ...given.headers, ...this.some({ referer: REFERER }, 0.3) };
    return { operation, who, method, bucket: this.bucket, path: this.pathOf(given.key), ...given, headers };
  }

  private pathOf(key: string | undefined): string {
    return ["", this.bucket, ...(key?.split("/").map(encoded) ?? [])].join("/");
  }

  private earlier(isUpload: boolean) {
    const all = [...this.labelled].filter(([, { operation }]) => (operation === "CreateMultipartUpload") === isUpload);
    return this.pick(all.slice(isUpload ? -2 : 0).map(([label, { key }]) => ({ label, key }))) as
      | { label: string; key: string }
      | undefined;
  }

  private uploadHeaders(): Record<string, string> {
    return { ...this.some({ "content-type": "text/plain" }, 0.9), ...this.some(UPLOAD_HEADERS, 0.2) };
  }

  private tags(): string {
    return `<Tagging><TagSet><Tag><Key>k</Key><Value>${this.random.hex(2)}</Value></Tag></TagSet></Tagging>`;
  }

  private some(fields: Record<string, string>, share: number): Record<string, string> {
    return Object.fromEntries(Object.entries(fields).filter(() => this.chance(share)));
  }

  private chance(share: number): boolean {
    return this.random.next() < share;
  }

  private pick<T>(list: readonly T[]): T {
    return list[Math.floor(this.random.next() * list.length)] as T;
  }
}
