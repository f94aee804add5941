import type { IncomingHttpHeaders } from "node:http";

export interface Redirect {
  /** The server that has answered. */
  readonly from: URL;
  readonly bucket: string;
  /** The field `Endpoint` of the error document, or "". */
  readonly endpoint: string;
  readonly headers: IncomingHttpHeaders;
}

/**
 * Returns the other server to which a redirect leads, as an address that an import accepts. A redirect names the
 * virtual-hosted address of one bucket ("Request redirection and the REST API" in Amazon S3's user guide), whose root
 * lists objects instead of buckets.
 */
export function redirectedServer({ from, bucket, endpoint, headers }: Redirect): URL | undefined {
  const target = URL.parse(endpoint ? `${from.protocol}//${endpoint}` : (headers.location ?? ""), from.href);
  if (!target || !/^https?:$/.test(target.protocol)) return undefined;
  const region = String(headers["x-amz-bucket-region"] ?? "");
  // Amazon may name a global host, which would redirect again, and a response to HEAD names no host at all.
  const [amazon] = /\.amazonaws\.com(\.cn)?$/.exec(target.hostname) ?? [];
  if (amazon && /^[a-z0-9-]+$/.test(region)) return new URL(`https://s3.${region}${amazon}`);
  const isPathStyle = target.pathname.split("/")[1] === bucket;
  const hasBucketInHost = !isPathStyle && target.hostname.startsWith(`${bucket}.`);
  if (hasBucketInHost) target.hostname = target.hostname.slice(bucket.length + 1);
  return target.origin === from.origin ? undefined : new URL(target.origin);
}
