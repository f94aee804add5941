import { type Action, type Bucket, KEY, requestOf } from "./bucket.ts";
import type { Request } from "./endpoint.ts";

const OBJECT_ATTRIBUTES = ["acl", "tagging", "retention", "legal-hold"];
const BUCKET_SETTINGS = [
  "policy",
  "policyStatus",
  "acl",
  "publicAccessBlock",
  "ownershipControls",
  "tagging",
  "versioning",
  "object-lock",
  "encryption",
  "lifecycle",
];
const LISTINGS = ["list-type=2", "versions", "uploads"];

/** Keeps a rollback time apart from the writes before and after it. */
const ROLLBACK_MARGIN_MS = 5;

/** Reads what the next write could hide, and notes what later requests refer to. */
export const inspect: Action = async (bucket) => {
  const { clock } = bucket.site;
  const current = await bucket.s3(`GET ${bucket.object}`);
  bucket.etag = current?.headers["etag"] ?? bucket.etag;
  await bucket.s3(`GET ${bucket.object}`, { who: null });
  await readAnything(bucket);
  const history = await bucket.http(`GET /files/${bucket.name}/?versions`);
  if (history?.status === 200) {
    const versions: { name: string; version_id: string }[] = JSON.parse(history.body).files;
    bucket.versions = versions.filter(({ name }) => name === KEY).map((version) => version.version_id);
  }
  await clock.sleep(ROLLBACK_MARGIN_MS);
  bucket.rollbackTimes.push(new Date(clock.wallMs()).toISOString());
  await clock.sleep(ROLLBACK_MARGIN_MS);
  return history;
};

export const readAnything: Action = (bucket) => {
  const { method, path } = bucket.site.pick(allReads(bucket));
  return bucket.s3(`${method} ${path}`);
};

/** The requests that together show the state of a bucket. */
export function allReads({ name, user, object, otherObject }: Bucket): Request[] {
  const asAdmin = [
    ...[...LISTINGS, ...BUCKET_SETTINGS].map((query) => `GET /${name}?${query}`),
    ...OBJECT_ATTRIBUTES.map((attribute) => `GET ${object}?${attribute}`),
    `GET /?prefix=${name}`,
    `HEAD /${name}`,
    `HEAD ${object}`,
    `GET ${object}`,
    `GET ${otherObject}`,
    `GET ${otherObject}?tagging`,
  ];
  return [
    ...asAdmin.map((line) => requestOf("s3", line)),
    requestOf("s3", `GET ${object}`, { who: user }),
    requestOf("s3", `GET ${object}`, { who: null }),
    requestOf("s3", `GET ${otherObject}`, { who: null }),
  ];
}
