import { allow, forEverybody } from "../../../access/policies.ts";
import { KEY } from "../../lagging/bucket.ts";
import { element } from "../../lagging/bucket-actions.ts";
import { type Client, http, s3 } from "../client.ts";
import { completion, lifecycle, tag, tagging, versioning } from "../documents.ts";
import type { Fixture, Upload } from "../fixture.ts";
import type { State, Step } from "../subject.ts";

const BUCKET_KINDS = ["unversioned", "versioned", "suspended", "locked"] as const;
const POLICIES = ["public", "closed"] as const;

type BucketKind = (typeof BUCKET_KINDS)[number];

const TAGGED = { "x-amz-tagging": "team=start" };

/** How the object comes about, and the traits that this gives the state. */
const OBJECTS: Readonly<Record<string, { readonly traits: readonly string[]; readonly steps: readonly Step[] }>> = {
  absent: { traits: ["no object"], steps: [] },
  deleted: { traits: ["no object", "history", "deleted"], steps: [put("first"), remove] },
  "deleted-private": { traits: ["no object", "history", "deleted"], steps: [put("first"), makePrivate, remove] },
  plain: { traits: ["object"], steps: [put("first")] },
  private: { traits: ["object"], steps: [put("first"), makePrivate] },
  tagged: { traits: ["object"], steps: [put("first", TAGGED)] },
  multipart: { traits: ["object", "multipart"], steps: [uploadInParts] },
  overwritten: { traits: ["object", "history"], steps: [put("first"), put("second", TAGGED)] },
  "overwritten-private": { traits: ["object", "history"], steps: [put("first"), put("second"), makePrivate] },
};

/** Every combination of a kind of bucket, a bucket policy and an object, such as "versioned/public/private". */
export const OBJECT_STATES: readonly State[] = BUCKET_KINDS.flatMap((kind) =>
  POLICIES.flatMap((policy) =>
    Object.entries(OBJECTS).map(([objectName, object]) => ({
      name: `${kind}/${policy}/${objectName}`,
      traits: [kind, policy, ...(kind === "unversioned" ? [] : ["versions"]), ...object.traits],
      async build(client: Client, fixture: Fixture) {
        await createBucket(client, fixture, kind);
        if (policy === "public") await allowDownloads(client, fixture);
        for (const step of object.steps) await step(client, fixture);
        if (kind === "suspended") await setVersioning(client, fixture, "Suspended");
      },
    })),
  ),
);

export async function allowDownloads(client: Client, { bucket }: Fixture): Promise<void> {
  await client.must(s3(`PUT /${bucket}?policy`, { body: forEverybody(allow("GetObject", `${bucket}/*`)) }));
}

export const addOtherObject: Step = async (client, { otherObject }) => {
  await client.must(s3(`PUT ${otherObject}`, { headers: { "x-amz-tagging": "team=other" }, body: "other object" }));
};

export const addUpload: Step = async (client, fixture) => {
  fixture.upload = await beginUpload(client, fixture, "pending");
};

export const addSecondUpload: Step = async (client, fixture) => {
  fixture.secondUpload = await beginUpload(client, fixture, "second");
};

export const findFirstVersion: Step = async (client, fixture) => {
  const history = await client.must(http(`GET /files/${fixture.bucket}/?versions&prefix=${KEY}`));
  const versions: { version_id: string }[] = JSON.parse(history.body).files;
  fixture.firstVersionId = versions.at(-1)?.version_id ?? fixture.firstVersionId;
};

/** Makes the object due: the next pass of the lifecycle worker expires it, unless it has lost its tag by then. */
export const addExpiryByTag: Step = async (client, { bucket, object }) => {
  const rules = lifecycle(tag("expire", "yes"), element("Date", "2020-01-01T00:00:00Z"));
  await client.read(s3(`PUT ${object}?tagging`, { body: tagging("expire", "yes") })); // there may be no object
  await client.must(s3(`PUT /${bucket}?lifecycle`, { body: rules }));
};

async function createBucket(client: Client, fixture: Fixture, kind: BucketKind): Promise<void> {
  const headers = kind === "locked" ? { "x-amz-bucket-object-lock-enabled": "true" } : {};
  await client.must(s3(`PUT /${fixture.bucket}`, { headers }));
  if (kind === "versioned" || kind === "suspended") await setVersioning(client, fixture, "Enabled");
}

async function setVersioning(client: Client, { bucket }: Fixture, status: "Enabled" | "Suspended"): Promise<void> {
  await client.must(s3(`PUT /${bucket}?versioning`, { body: versioning(status) }));
}

function put(content: string, attributes: Record<string, string> = {}): Step {
  return async (client, fixture) => {
    const headers = { "content-type": "text/start", "x-amz-meta-by": content, ...attributes };
    const stored = await client.must(s3(`PUT ${fixture.object}`, { headers, body: content }));
    fixture.etag = String(stored.headers["etag"]);
    fixture.latestVersionId = String(stored.headers["x-amz-version-id"] ?? "null");
  };
}

async function makePrivate(client: Client, { object }: Fixture): Promise<void> {
  await client.must(s3(`PUT ${object}?acl`, { headers: { "x-amz-acl": "private" } }));
}

async function remove(client: Client, fixture: Fixture): Promise<void> {
  const deleted = await client.must(s3(`DELETE ${fixture.object}`));
  fixture.latestVersionId = String(deleted.headers["x-amz-version-id"] ?? "null");
}

async function uploadInParts(client: Client, fixture: Fixture): Promise<void> {
  const upload = await beginUpload(client, fixture, "completed");
  const stored = await client.must(s3(`POST ${fixture.object}?uploadId=${upload.id}`, { body: completion(upload) }));
  fixture.completedUpload = upload;
  fixture.etag = `"${/[0-9a-f]{32}-1/.exec(stored.body)?.[0]}"`;
  fixture.latestVersionId = String(stored.headers["x-amz-version-id"] ?? "null");
}

async function beginUpload(client: Client, { object }: Fixture, name: string): Promise<Upload> {
  const created = await client.must(s3(`POST ${object}?uploads`, { headers: { "x-amz-meta-by": name } }));
  const id = /<UploadId>(.*?)</.exec(created.body)?.[1] as string;
  const body = `part of the ${name} upload`;
  const part = await client.must(s3(`PUT ${object}?partNumber=1&uploadId=${id}`, { body }));
  return { id, partEtag: String(part.headers["etag"]) };
}
