import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { DAY_MS } from "../../../../src/core/limits.ts";
import type { Credentials, ToSend } from "../../s3/signed-request.ts";
import type { Host } from "./host.ts";
import { eventOf } from "./outside.ts";
import { type Answer, md5Of, type Requests } from "./requests.ts";

/**
 * `uploads` belongs to the application. `vault` has versions and locks, and the restricted key may read its prefix `open/`.
 * Everybody may read `public`, except for the prefix `staff/`.
 */
export const BUCKETS = ["uploads", "vault", "public"] as const;

/** For `cask key add`. */
export const USER_PERMISSIONS = "uploads vault/open/:read";

const NOTIFICATION = `<NotificationConfiguration><QueueConfiguration><Id>all</Id><Queue>arn:minio:sqs::hook:webhook</Queue>
  <Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>`;

const PUBLIC_POLICY = JSON.stringify({
  Version: "2012-10-17",
  Statement: [
    { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::public/*" },
    { Effect: "Deny", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::public/staff/*" },
  ],
});

export interface Version {
  readonly id: string;
  /** Undefined for a delete marker. */
  readonly md5?: string;
  readonly retainUntil?: string | undefined;
  readonly hasLegalHold?: boolean;
}

/** Records what the installation has acknowledged, and makes the owner's everyday changes. */
export class Ledger {
  /** The versions in `vault` by path, the oldest first. */
  readonly versions = new Map<string, Version[]>();
  /** The MD5 of each object in `public`, or null once it is deleted. */
  readonly published = new Map<string, string | null>();
  /** The MD5 of each object that the application has stored. */
  readonly uploads = new Map<string, string>();
  /** See `eventOf`. */
  readonly events = new Set<string>();
  user: Credentials = { name: "", secret: "" };
  readonly removedKeys: Credentials[] = [];
  private readonly requests: Requests;
  private round = 0;

  constructor(requests: Requests) {
    this.requests = requests;
  }

  async createBuckets(host: Host): Promise<void> {
    for (const bucket of BUCKETS) {
      const headers = bucket === "vault" ? { "x-amz-bucket-object-lock-enabled": "true" } : {};
      await this.change(host, { method: "PUT", path: `/${bucket}`, headers });
      await this.change(host, { method: "PUT", path: `/${bucket}?notification`, body: NOTIFICATION });
    }
    await this.change(host, { method: "PUT", path: "/public?policy", body: PUBLIC_POLICY });
    await this.addVersion(host, "/vault/large", { sizeBytes: 3_000_000 });
    await this.publish(host, "/public/staff/salaries");
  }

  /** Adds, overwrites, locks and deletes objects. `anyHost` chooses the machine for each request. */
  async doBusiness(anyHost: () => Host): Promise<void> {
    const round = ++this.round;
    const retainUntil = `${new Date(Date.now() + 400 * DAY_MS).toISOString().slice(0, 19)}Z`;
    await this.addVersion(anyHost(), "/vault/open/report", round % 2 === 0 ? { retainUntil } : {});
    await this.addVersion(anyHost(), `/vault/closed/${round % 3}`, { hasLegalHold: round % 4 === 1 });
    const hidden = `/vault/closed/${(round + 2) % 3}`;
    const { headers } = await this.change(anyHost(), { method: "DELETE", path: hidden });
    this.noteVersion(hidden, { id: String(headers["x-amz-version-id"]) });

    await this.publish(anyHost(), "/public/index");
    await this.publish(anyHost(), `/public/news/${round}`);
    if (round === 1) return;
    const outdated = `/public/news/${round - 1}`;
    await this.change(anyHost(), { method: "DELETE", path: outdated });
    this.published.set(outdated, null);
    this.events.add(eventOf(outdated));
  }

  private async addVersion(
    host: Host,
    path: string,
    { sizeBytes = 900, retainUntil, hasLegalHold = false }: Omit<Version, "id"> & { readonly sizeBytes?: number },
  ): Promise<void> {
    const body = randomBytes(sizeBytes);
    const headers = {
      ...(retainUntil && {
        "x-amz-object-lock-mode": "COMPLIANCE",
        "x-amz-object-lock-retain-until-date": retainUntil,
      }),
      ...(hasLegalHold && { "x-amz-object-lock-legal-hold": "ON" }),
    };
    const answer = await this.change(host, { method: "PUT", path, headers, body });
    this.noteVersion(path, {
      id: String(answer.headers["x-amz-version-id"]),
      md5: md5Of(body),
      retainUntil,
      hasLegalHold,
    });
    this.events.add(eventOf(path, md5Of(body)));
  }

  private noteVersion(path: string, version: Version): void {
    this.versions.set(path, [...(this.versions.get(path) ?? []), version]);
  }

  private async publish(host: Host, path: string): Promise<void> {
    const body = randomBytes(900);
    await this.change(host, { method: "PUT", path, body });
    this.published.set(path, md5Of(body));
    this.events.add(eventOf(path, md5Of(body)));
  }

  /** Changes are made only while cask says that all is well, and are not repeated: that could add a second version. */
  private async change(host: Host, toSend: ToSend): Promise<Answer> {
    const answer = await this.requests.s3(host, host.root, toSend);
    const isDone = answer.status === 200 || answer.status === 204;
    assert(isDone, `${host.name}: ${toSend.method} ${toSend.path} got ${answer.status} ${answer.body}`);
    return answer;
  }
}
