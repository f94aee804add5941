import { type Client, http, s3 } from "../client.ts";
import type { Fixture } from "../fixture.ts";
import type { View } from "../subject.ts";
import { SETTINGS } from "./settings.ts";

const SUBRESOURCES = [
  ...SETTINGS.map(({ subresource }) => subresource),
  "acl",
  "versioning",
  "object-lock",
  "notification",
  "versions",
  "uploads",
];

export function lookAtBucket(client: Client, { bucket, object }: Fixture): Promise<View> {
  return client.readAll({
    "bucket list": s3(`GET /?prefix=${bucket}`),
    ...Object.fromEntries(SUBRESOURCES.map((name) => [name, s3(`GET /${bucket}?${name}`)])),
    limits: http(`GET /files/${bucket}/`),
    download: s3(`GET ${object}`),
    "anonymous download": s3(`GET ${object}`, { who: null }),
  });
}
