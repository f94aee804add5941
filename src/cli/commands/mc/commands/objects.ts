import { basename } from "node:path/posix";
import { type Call, forEachTarget, unless } from "../call.ts";
import { endpointAt, HEADER_FIELDS } from "../copy-endpoints.ts";
import { durationMsOf } from "../input.ts";
import {
  asPrefix,
  bucketsOf,
  deletePage,
  type Listed,
  pagesOf,
  type Remote,
  refuseEmptyFolder,
  remoteAt,
  versionPagesOf,
  withSlash,
} from "../remote.ts";

export const list = forEachTarget(async (call, target) => {
  let totalObjects = 0;
  let totalSize = 0;
  for await (const entry of entriesOf(await remoteAt(call, target), call.has("recursive"))) {
    const { Key: key, Size: size = 0, ETag = "", StorageClass: storageClass } = entry;
    const lastModified = entry.LastModified ?? new Date(call.io.clock.wallMs());
    const columns = [`[${timeOf(lastModified)}]`, sizeOf(size).replace(" ", "").padStart(6), storageClass, key];
    const type = key.endsWith("/") ? "folder" : "file";
    const etag = ETag.replaceAll('"', "");
    await call.print({ type, lastModified, size, key, etag, storageClass }, columns.filter(Boolean).join(" "));
    totalObjects++;
    totalSize += size;
  }
  if (call.has("summarize"))
    await call.print(
      { totalObjects, totalSize },
      "",
      `Total Size: ${sizeOf(totalSize)}`,
      `Total Objects: ${totalObjects}`,
    );
});

/** Yields the entries of a prefix, with keys that are relative to it. */
async function* entriesOf(remote: Remote, isRecursive: boolean): AsyncGenerator<Listed> {
  if (!remote.Bucket && !isRecursive) {
    const { Buckets = [] } = await remote.s3.listBuckets({});
    return yield* Buckets.map(({ Name, CreationDate }) => ({ Key: `${Name}/`, LastModified: CreationDate }));
  }
  for (const place of await bucketsOf(await asPrefix(remote))) {
    const relative = (key: string) =>
      remote.Bucket ? key.slice(place.Key.lastIndexOf("/") + 1) || "/" : `${place.Bucket}/${key}`;
    for await (const page of pagesOf(place, isRecursive ? undefined : "/"))
      yield* page.map((entry) => ({ ...entry, Key: relative(entry.Key) }));
  }
}

export const stat = forEachTarget(async (call, target) => {
  for (const { s3, Bucket, Key } of await bucketsOf(await remoteAt(call, target))) {
    const name = basename(Key) || Bucket;
    const found = Key && (await s3.headObject({ Bucket, Key }).catch(unless("NotFound")));
    if (!found) {
      const { Contents } = await s3.listObjectsV2({ Bucket, Prefix: withSlash(Key), MaxKeys: 1 });
      if (Key && !Contents?.length) throw new Error("Object does not exist");
      await call.print({ name: `${name}/`, type: "folder" }, `Name      : ${name}`, "Type      : folder");
      continue;
    }
    const {
      LastModified: lastModified = new Date(0),
      ContentLength: size = 0,
      Metadata = {},
      VersionId: versionID,
    } = found;
    const etag = found.ETag?.replaceAll('"', "");
    const headers = [
      ...HEADER_FIELDS.filter((field) => found[field]).map((field) => [field.replace(/\B[A-Z]/, "-$&"), found[field]]),
      ...Object.entries(Metadata).map(([key, value]) => [
        `x-amz-meta-${key}`.replaceAll(/\b\w/g, (first) => first.toUpperCase()),
        value,
      ]),
    ];
    const shown = {
      Name: name,
      Date: timeOf(lastModified),
      Size: sizeOf(size),
      ETag: etag,
      Type: "file",
      Metadata: "",
    };
    await call.print(
      { name, lastModified, size, etag, type: "file", versionID, metadata: Object.fromEntries(headers) },
      ...Object.entries(shown).map(([label, value]) => `${label.padEnd(10)}: ${value}`),
      ...headers.map(([label, value]) => `  ${label}: ${value}`),
    );
  }
});

export const cat = forEachTarget(async (call, target) => {
  for await (const chunk of (await (await endpointAt(call, target)).read()).body) await call.write(chunk);
});

export const remove = forEachTarget(async (call, target) => {
  const remote = await remoteAt(call, target);
  const ageMs = durationMsOf(call, "older-than");
  if ((call.has("recursive") || call.has("versions")) && !call.has("force"))
    throw new Error("Removal requires --force");
  if (!remote.Key && !call.has("recursive")) throw new Error("Removal requires --recursive");
  if (!remote.Bucket && !call.has("dangerous")) throw new Error("Removal from all buckets requires --dangerous");
  if (call.has("recursive")) refuseEmptyFolder(target);
  const isOld = ({ LastModified }: Listed) =>
    ageMs === undefined || Number(LastModified) <= call.io.clock.wallMs() - ageMs;
  for (const place of await bucketsOf(remote)) {
    for await (const page of pagesToRemove(call, place)) {
      const chosen = page.filter(isOld);
      await deletePage(place, chosen);
      for (const key of chosen.map(({ Key }) => `${place.alias}/${place.Bucket}/${Key}`))
        await call.print({ key }, `Removed \`${key}\`.`);
    }
  }
});

async function* pagesToRemove(call: Call, remote: Remote): AsyncGenerator<Listed[]> {
  const { s3, Bucket, Key } = remote;
  if (call.has("recursive")) {
    // As in mc, the key is a prefix: `logs` also means `logs-old/`.
    yield* (call.has("versions") ? versionPagesOf : pagesOf)(remote);
  } else if (call.has("versions")) {
    for await (const page of versionPagesOf(remote)) yield page.filter((each) => each.Key === Key);
  } else {
    const found = await s3.headObject({ Bucket, Key }).catch(unless("NotFound"));
    if (!found) throw new Error("Object does not exist");
    yield [{ Key, LastModified: found.LastModified }];
  }
}

function timeOf(date: Date): string {
  return `${date.toISOString().slice(0, 19).replace("T", " ")} UTC`;
}

function sizeOf(bytes: number): string {
  if (bytes < 1_024) return `${bytes} B`;
  const power = Math.floor(Math.log2(bytes) / 10);
  const number = bytes / 1_024 ** power;
  return `${number.toFixed(number < 10 ? 1 : 0)} ${" KMGTP"[power]}iB`;
}
