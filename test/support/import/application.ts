import { hash } from "node:crypto";
import { allow, deny, forEverybody, policy } from "../access/policies.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { keyOf, noise, Writer } from "../takeover/sample.ts";
import type { Server } from "../takeover/server.ts";

const BUCKETS = ["plain", "history", "toggled", "vault"];
const KEYS = ["a", "b c+%20", "d/ü&<>", "d/e", "f"];

export const versioning = (status: string) =>
  `<VersioningConfiguration><Status>${status}</Status></VersioningConfiguration>`;
export const tagging = (value: string) =>
  `<Tagging><TagSet><Tag><Key>k</Key><Value>${value}</Value></Tag></TagSet></Tagging>`;

/**
 * Simulates an application that makes random changes of every kind that an import must copy. Each change shows in the
 * server state that `record` in takeover/sample.ts captures, so a test can compare source and destination.
 */
export class Application {
  private readonly server: Server;
  private readonly writer: Writer;
  private readonly random: SeededRandom;
  private readonly users = new Set<string>();

  constructor(server: Server, seed: number) {
    this.server = server;
    this.writer = new Writer(server);
    this.random = new SeededRandom(seed);
  }

  async setUp(): Promise<void> {
    const { writer } = this;
    for (const bucket of ["plain", "history", "toggled", "site", "docs"]) await writer.send(`PUT /${bucket}`);
    await writer.send("PUT /history?versioning", versioning("Enabled"));
    await writer.send("PUT /vault", "", { "x-amz-bucket-object-lock-enabled": "true" });
    for (const path of ["site/public/a", "site/private/a", "docs/SHA1"]) await writer.put(path, path);
    await this.changePolicy();
  }

  async change(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const share = this.random.next();
      if (share < 0.45) await this.upload();
      else if (share < 0.55) await this.server.s3.deleteObject({ Bucket: this.pick(BUCKETS), Key: this.pick(KEYS) });
      else if (share < 0.85) await this.changeVersion();
      else if (share < 0.93) await this.changeBucket();
      else if (share < 0.98) await this.changeUser();
      else await this.changePolicy();
    }
  }

  private async upload(): Promise<void> {
    const bucket = this.pick(BUCKETS);
    const key = this.pick(KEYS);
    const seed = this.random.hex(4);
    if (this.random.next() < 0.04) return this.writer.putParts(bucket, key, [noise(5 * 2 ** 20, seed), noise(9, seed)]);
    const headers = this.pick([
      {},
      { "x-amz-meta-seed": seed, "x-amz-tagging": `seed=${seed}` },
      { "x-amz-server-side-encryption": "AES256" },
      { "x-amz-server-side-encryption": "aws:kms" },
    ]);
    await this.writer.put(`${bucket}/${key}`, noise(this.pick([0, 7, 7, 7, 300_000]), seed), headers);
  }

  /** MinIO refuses some of these, such as the deletion of a locked version. */
  private async changeVersion(): Promise<void> {
    const Bucket = this.pick(BUCKETS);
    const { Versions = [], DeleteMarkers = [] } = await this.server.s3.listObjectVersions({ Bucket });
    if (Versions.length === 0) return;
    const until = `${this.pick([2090, 2091, 2092])}-01-01T00:00:00Z`;
    const locks = [
      {
        method: "PUT",
        query: "legal-hold&",
        body: `<LegalHold><Status>${this.pick(["ON", "OFF"])}</Status></LegalHold>`,
      },
      {
        method: "PUT",
        query: "retention&",
        body: `<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>${until}</RetainUntilDate></Retention>`,
      },
    ];
    const { method, query, body } = this.pick([
      { method: "DELETE", query: "", body: "" },
      { method: "DELETE", query: "tagging&", body: "" },
      { method: "PUT", query: "tagging&", body: tagging(this.random.hex(2)) },
      ...(Bucket === "vault" ? locks : []),
    ]);
    // A delete marker can be deleted, but has no tags or locks.
    const deletesVersion = query === "";
    const { Key = "", VersionId } = this.pick(deletesVersion ? [...Versions, ...DeleteMarkers] : Versions);
    const path = `/${Bucket}/${Key.split("/").map(encodeURIComponent).join("/")}?${query}versionId=${VersionId}`;
    const headers = { "content-md5": hash("md5", body, "base64"), "x-amz-bypass-governance-retention": "true" };
    await this.server.send(`${method} ${path}`, body, headers);
  }

  private changeBucket(): Promise<void> {
    const { writer } = this;
    const change = this.pick([
      () => writer.send("PUT /toggled?versioning", versioning("Enabled")),
      () => writer.send("PUT /toggled?versioning", versioning("Suspended")),
      () => writer.send("PUT /plain?tagging", tagging(this.random.hex(2))),
      () => writer.send("PUT /site?policy", forEverybody(allow("GetObject", "site/public/*"))),
      () => writer.send("DELETE /site?policy"),
    ]);
    return change();
  }

  private async changeUser(): Promise<void> {
    const { writer, users } = this;
    const name = this.pick(["shop", "member"]);
    if (users.has(name) && this.random.next() < 0.3) {
      users.delete(name);
      return writer.send(`DELETE /minio/admin/v3/remove-user?accessKey=${name}`);
    }
    const secretKey = this.pick([keyOf(name).secret, keyOf(name).secret, "another-secret"]);
    await writer.admin(`add-user?accessKey=${name}`, {
      secretKey,
      status: "enabled",
    });
    await writer.attach(name, this.pick(["web", "readonly", "readwrite,web"]));
    if (this.random.next() < 0.3) await writer.admin(`set-user-status?accessKey=${name}&status=disabled`);
    users.add(name);
  }

  private changePolicy(): Promise<void> {
    const document = policy(allow("*", "site/* docs/*"), deny("GetObject", this.pick(["docs/*", "site/private/*"])));
    return this.writer.admin("add-canned-policy?name=web", document);
  }

  private pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random.next() * choices.length)] as T;
  }
}
