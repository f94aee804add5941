import assert from "node:assert/strict";
import type { Credentials } from "../../s3/signed-request.ts";
import type { Host } from "./host.ts";
import type { Ledger, Version } from "./ledger.ts";
import { type Answer, md5Of, type Requests } from "./requests.ts";

/** Of the application's many objects, the listing shows all, and this many of the latest are downloaded. */
const DOWNLOADED_COUNT = 10;

/** Compares what one machine answers with the ledger. Each method rejects at the first difference. */
export class Comparison {
  private readonly ledger: Ledger;
  private readonly requests: Requests;
  private readonly host: Host;

  constructor(ledger: Ledger, requests: Requests, host: Host) {
    this.ledger = ledger;
    this.requests = requests;
    this.host = host;
  }

  /** Bytes, versions and locks, as the owner. */
  async compareObjects(): Promise<void> {
    const { ledger, host } = this;
    const listing = (await this.get(host.root, "/vault?versions")).body.toString();
    const listed = listing.match(/(?<=<VersionId>)[^<]+/g) ?? [];
    const expected = [...ledger.versions.values()].flat().map(({ id }) => id);
    assert.deepEqual(listed.toSorted(), expected.toSorted(), `${host.name} lists other versions`);
    for (const [path, versions] of ledger.versions) {
      await Promise.all(versions.map((version) => this.compareVersion(path, version)));
      await this.expectContent(host.root, path, versions.at(-1)?.md5 ?? null);
    }
    const existing = [...ledger.published].flatMap(([path, md5]) => (md5 === null ? [] : [[path, md5] as const]));
    assert.deepEqual(await this.list("public"), new Map(existing), `${host.name} lists other objects`);
  }

  /** The application may have stored more than it knows, because some of its uploads have failed. */
  async compareUploads({ downloadsAll }: { readonly downloadsAll: boolean }): Promise<void> {
    const acknowledged = [...this.ledger.uploads];
    const listed = await this.list("uploads");
    for (const [path, md5] of acknowledged)
      assert.equal(listed.get(path), md5, `${this.host.name} lists ${path} wrongly`);
    for (const [path, md5] of acknowledged.slice(downloadsAll ? 0 : -DOWNLOADED_COUNT)) {
      await this.expectContent(this.host.root, path, md5);
    }
  }

  /** What the restricted user, removed keys and anonymous clients may and may not do. */
  async comparePermissions(user: Credentials, removedKeys: readonly Credentials[]): Promise<void> {
    const { ledger } = this;
    await this.expectContent(
      user,
      "/vault/open/report",
      ledger.versions.get("/vault/open/report")?.at(-1)?.md5 ?? null,
    );
    await this.expectRefusal(user, "GET", "/vault/large");
    await this.expectRefusal(user, "PUT", "/vault/open/report");
    await this.expectRefusal(user, "GET", "/public/staff/salaries");
    for (const key of removedKeys) await this.expectRefusal(key, "GET", "/vault/open/report");
    await this.expectContent(null, "/public/index", ledger.published.get("/public/index") ?? null);
    await this.expectRefusal(null, "PUT", "/public/index");
    for (const path of ["/public/staff/salaries", "/vault/open/report", "/uploads?list-type=2"]) {
      await this.expectRefusal(null, "GET", path);
    }
  }

  private async compareVersion(path: string, { id, md5, retainUntil, hasLegalHold }: Version): Promise<void> {
    if (md5 === undefined) return;
    const { host } = this;
    const version = `${path}?versionId=${id}`;
    const { headers } = await this.expectContent(host.root, version, md5);
    const found = {
      retainUntil: headers["x-amz-object-lock-retain-until-date"]?.toString().replace(".000", ""),
      hasLegalHold: headers["x-amz-object-lock-legal-hold"] === "ON",
      encryption: headers["x-amz-server-side-encryption"],
    };
    assert.deepEqual(
      found,
      { retainUntil, hasLegalHold, encryption: "AES256" },
      `${host.name}: ${version} is ${JSON.stringify(found)}`,
    );
    if (retainUntil || hasLegalHold) await this.expectRefusal(host.root, "DELETE", version);
  }

  /** Returns the ETags by path. */
  private async list(bucket: string): Promise<Map<string, string>> {
    const etags = new Map<string, string>();
    for (let after = "", isTruncated = true; isTruncated;) {
      const path = `/${bucket}?list-type=2&start-after=${encodeURIComponent(after)}`;
      const page = (await this.get(this.host.root, path)).body.toString();
      for (const [, key = "", etag = ""] of page.matchAll(/<Key>(.*?)<\/Key>.*?<ETag>.*?([0-9a-f]{32})/g)) {
        etags.set(`/${bucket}/${key}`, etag);
        after = key;
      }
      isTruncated = page.includes("<IsTruncated>true");
    }
    return etags;
  }

  /** Null expects that the object does not exist. */
  private async expectContent(key: Credentials | null, path: string, md5: string | null): Promise<Answer> {
    const answer = await this.get(key, path);
    const what = `${this.host.name}: GET ${path} as ${key?.name ?? "anonymous"}`;
    assert.equal(answer.status, md5 === null ? 404 : 200, `${what} got ${answer.status}`);
    if (md5 !== null) assert.equal(md5Of(answer.body), md5, `${what} got other bytes`);
    return answer;
  }

  private async expectRefusal(key: Credentials | null, method: string, path: string): Promise<void> {
    const { status } = await this.requests.s3WithRetries(this.host, key, { method, path });
    assert.equal(status, 403, `${this.host.name}: ${method} ${path} as ${key?.name ?? "anonymous"} got ${status}`);
  }

  private get(key: Credentials | null, path: string): Promise<Answer> {
    return this.requests.s3WithRetries(this.host, key, { method: "GET", path });
  }
}
