import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import { escaped } from "../../../src/api/s3/xml.ts";
import { ROOT } from "../takeover/server.ts";

export interface HostedObject {
  readonly body: string;
  readonly etag?: string;
  readonly modified?: string;
  readonly headers?: Record<string, string>;
  /** Documents by the name of their subresource. */
  readonly subresources?: Record<string, string>;
}

export interface HostedBucket {
  created: string;
  readonly objects: Map<string, HostedObject>;
  /** Documents by the name of their subresource. */
  readonly settings: Record<string, string>;
}

export interface Asked {
  readonly method: string;
  readonly bucket: string;
  readonly key: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
}

export interface Answer {
  readonly status: number;
  readonly headers?: Record<string, string>;
  readonly body?: string;
}

export const LISTINGS = ["ListBuckets", "ListObjects", "ListObjectsV2", "ListObjectVersions"] as const;
type Listing = (typeof LISTINGS)[number];

export const failure = (status: number, code: string, more = ""): Answer => ({
  status,
  body: `<Error><Code>${code}</Code><Message>${code}</Message>${more}</Error>`,
});

const etagOf = ({ body, etag = hash("md5", body) }: HostedObject) => (etag === "" ? "" : `"${etag}"`);

/**
 * An S3 server for the oddities that no real one shows on demand. Each access key has its own bucket names, each object
 * has one version, and no signature is checked.
 */
export class Provider {
  url = "";
  servesAnonymously = false;
  serverName = "Provider";
  pageCount = 1_000;
  listedAs = (key: string) => key;
  /** These three apply to listings with `encoding-type`. */
  encodeKey = (key: string) => encodeURIComponent(key).replaceAll("%20", "+");
  encodeMarker = (key: string) => this.encodeKey(key);
  declaresEncoding = true;
  /** May change the names in one page of a listing. */
  distort: (listing: Listing, names: string[]) => string[] = (_listing, names) => names;
  /** May answer in the server's place. */
  intercept: (asked: Asked) => Answer | undefined | Promise<Answer | undefined> = () => undefined;
  readonly accounts = new Map<string, Map<string, HostedBucket>>();
  private createdCount = 0;
  private readonly server = createServer();

  static async start(): Promise<Provider> {
    const provider = new Provider();
    provider.server.on("request", async ({ method = "", url = "", headers }, res) => {
      const [path = "", search] = url.split("?");
      const [, bucket = "", key = ""] = /^\/([^/]*)\/?(.*)$/s.exec(decodeURIComponent(path)) ?? [];
      const asked = { method, bucket, key, query: new URLSearchParams(search), headers };
      const { status, headers: sent, body = "" } = (await provider.intercept(asked)) ?? provider.answer(asked);
      res
        .writeHead(status, { ...sent, server: provider.serverName, "content-length": Buffer.byteLength(body) })
        .end(body);
    });
    await once(provider.server.listen(0, "127.0.0.1"), "listening");
    provider.url = `http://127.0.0.1:${(provider.server.address() as AddressInfo).port}`;
    return provider;
  }

  /** Creates a bucket with objects whose bodies are given. */
  add(name: string, bodies: Record<string, string> = {}, account = ROOT.name): HostedBucket {
    const objects = new Map(Object.entries(bodies).map(([key, body]) => [key, { body }]));
    const bucket = { created: this.newDate(), objects, settings: {} };
    this.accounts.set(account, (this.accounts.get(account) ?? new Map()).set(name, bucket));
    return bucket;
  }

  newDate(): string {
    return new Date(Date.UTC(2024, 0, ++this.createdCount)).toISOString();
  }

  close(): void {
    this.server.close().closeAllConnections();
  }

  private answer({ bucket: name, key, query, headers }: Asked): Answer {
    const signer = /Credential=([^/]+)/.exec(headers.authorization ?? "")?.[1];
    if (!signer && !this.servesAnonymously) return failure(403, "AccessDenied");
    const buckets = this.accounts.get(signer ?? ROOT.name) ?? new Map<string, HostedBucket>();
    if (name === "") {
      const rows = this.distort("ListBuckets", [...buckets.keys()]).map(
        (each) => `<Bucket><Name>${each}</Name><CreationDate>${buckets.get(each)?.created}</CreationDate></Bucket>`,
      );
      return {
        status: 200,
        body: `<ListAllMyBucketsResult><Buckets>${rows.join("")}</Buckets></ListAllMyBucketsResult>`,
      };
    }
    const bucket = buckets.get(name);
    if (!bucket) return failure(404, "NoSuchBucket");
    if (key === "" && ["list-type", "versions", "max-keys"].some((each) => query.has(each)))
      return this.list(bucket, query);

    const object = bucket.objects.get(key);
    if (key !== "" && !object) return failure(404, "NoSuchKey");
    const subresource = [...query.keys()].find((each) => each !== "versionId");
    if (object && subresource === undefined) {
      const sent = { etag: etagOf(object), "content-type": "text/plain", ...object.headers };
      return { status: 200, headers: sent, body: object.body };
    }
    const document = (object ? object.subresources : bucket.settings)?.[subresource ?? ""];
    return document === undefined ? failure(404, "NoSuchConfiguration") : { status: 200, body: document };
  }

  private list({ objects }: HostedBucket, query: URLSearchParams): Answer {
    const hasVersions = query.has("versions");
    const ofObjects = query.has("list-type") ? "ListObjectsV2" : "ListObjects";
    const listing = hasVersions ? "ListObjectVersions" : ofObjects;
    const isEncoded = query.has("encoding-type");
    const after = query.get("key-marker") ?? query.get("marker") ?? query.get("continuation-token") ?? "";
    const keys = [...objects.keys()].filter((key) => key.startsWith(query.get("prefix") ?? "") && key > after).sort();
    const page = keys.slice(0, this.pageCount);
    const element = hasVersions ? "Version" : "Contents";
    const rows = this.distort(listing, page).map((key) => {
      const object = objects.get(key) as HostedObject;
      const fields = [
        `<Key>${escaped(isEncoded ? this.encodeKey(this.listedAs(key)) : this.listedAs(key))}</Key>`,
        hasVersions ? "<VersionId>v1</VersionId>" : "",
        `<LastModified>${object.modified ?? "2024-05-06T07:08:09.000Z"}</LastModified>`,
        `<ETag>${etagOf(object)}</ETag><Size>${Buffer.byteLength(object.body)}</Size>`,
      ];
      return `<${element}>${fields.join("")}</${element}>`;
    });
    const isTruncated = page.length < keys.length;
    const fields = [
      isEncoded && this.declaresEncoding ? "<EncodingType>url</EncodingType>" : "",
      `<IsTruncated>${isTruncated}</IsTruncated>`,
      isTruncated ? this.positionAfter(page.at(-1) ?? "", listing, isEncoded) : "",
    ];
    const root = hasVersions ? "ListVersionsResult" : "ListBucketResult";
    return { status: 200, body: `<${root}>${[...fields, ...rows].join("")}</${root}>` };
  }

  private positionAfter(key: string, listing: Listing, isEncoded: boolean): string {
    if (listing === "ListObjectsV2") return `<NextContinuationToken>${escaped(key)}</NextContinuationToken>`;
    const element = listing === "ListObjects" ? "NextMarker" : "NextKeyMarker";
    return `<${element}>${escaped(isEncoded ? this.encodeMarker(key) : key)}</${element}>`;
  }
}
