import { KEY } from "../../lagging/bucket.ts";
import { type Client, s3 } from "../client.ts";
import type { Fixture } from "../fixture.ts";
import type { View } from "../subject.ts";

const NONCURRENT_VERSION = /<Version>(?:(?!<\/Version>).)*<IsLatest>false<.*?<\/Version>/gs;

/** Reads the object, its noncurrent versions and its uploads. A download shows the type, the metadata and the lock too. */
export async function lookAtObject(client: Client, { bucket, object, upload }: Fixture): Promise<View> {
  const view = await client.readAll({
    versions: s3(`GET /${bucket}?versions&prefix=${KEY}`),
    uploads: s3(`GET /${bucket}?uploads`),
    "anonymous download": s3(`GET ${object}`, { who: null }),
    ...(upload && { parts: s3(`GET ${object}?uploadId=${upload.id}`) }),
  });
  const noncurrent = view["versions"]?.answer.body.match(NONCURRENT_VERSION) ?? [];
  const ids = noncurrent.map((version) => /<VersionId>(.*?)</.exec(version)?.[1]);
  const versions = await Promise.all([
    lookAtVersion(client, "", `${object}?`),
    ...ids.map((id, index) => lookAtVersion(client, ` of noncurrent ${index + 1}`, `${object}?versionId=${id}&`)),
  ]);
  return Object.assign(view, ...versions);
}

/** `path` ends where a further query parameter can begin. */
async function lookAtVersion(client: Client, suffix: string, path: string): Promise<View> {
  const download = await client.read(s3(`GET ${path.slice(0, -1)}`));
  const { status, headers } = download.answer;
  // The tags of a noncurrent version are always read, so that an exception can compare them with no tags.
  const needsTags = "x-amz-tagging-count" in headers || (suffix !== "" && status === 200);
  const attributes = await client.readAll({
    ...(status === 200 && { [`acl${suffix}`]: s3(`GET ${path}acl`) }),
    ...(needsTags && { [`tags${suffix}`]: s3(`GET ${path}tagging`) }),
  });
  return { [`download${suffix}`]: download, ...attributes };
}
