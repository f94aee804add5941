import { mkdir, readdir } from "node:fs/promises";
import type { ObjectCannedACL, StorageClass } from "@aws-sdk/client-s3";
import { forEachOf } from "../../../../core/async/concurrently.ts";
import { type Call, unless } from "../call.ts";
import { type Attributes, type CopyEndpoint, type Entry, endpointAt, HEADER_FIELDS } from "../copy-endpoints.ts";
import { bucketsOf, hasObjects, refuseEmptyFolder, withoutEmptyFolders, withSlash } from "../remote.ts";

const CONCURRENCY = 4;

/** As with rsync, `folder/` means its contents, and `folder` the folder itself. */
export async function copy(call: Call, ...operands: string[]): Promise<void> {
  const to = await endpointAt(call, withoutEmptyFolders(operands.pop() as string));
  const attributes = attributesOf(call);
  const isIntoFolder = call.has("recursive") || (await to.isFolder());
  if (operands.length > 1 && !isIntoFolder) throw new Error(`several sources need a folder: write ${to.name}/`);
  let count = 0;
  const copyFrom = async (source: string) => {
    const from = await endpointAt(call, source);
    const into = isIntoFolder && !source.endsWith("/") ? to.child(from.baseName) : to;
    checkEnds(from, into);
    if (!(await from.isFolder())) {
      count++;
      return transfer(call, from, into, attributes);
    }
    if (!call.has("recursive")) throw new Error("to copy a folder, the --recursive flag is required");
    if (from.remote) refuseEmptyFolder(source);
    await forEachOf(from.walk(), CONCURRENCY, ({ path }) => {
      count++;
      return transfer(call, from.child(path), into.child(path), attributes);
    });
  };
  for (const source of operands) await copyFrom(source).catch((error: unknown) => call.fail(error, source));
  if (count === 0 && call.exitCode === 0) throw new Error(`there is nothing to copy in ${operands.join(", ")}`);
}

export async function mirror(call: Call, source: string, target: string): Promise<void> {
  const from = await endpointAt(call, source);
  const to = await endpointAt(call, withoutEmptyFolders(target));
  const attributes = attributesOf(call);
  if (from.remote) refuseEmptyFolder(source);
  checkEnds(from, to);
  if (!(await from.isFolder())) throw new Error(`${source} is not a folder`);
  if (from.remote?.Key && !(await hasObjects(from.remote))) throw new Error(`${source} does not exist`);
  if (to.remote && call.has("remove")) refuseEmptyFolder(target);
  if (!to.remote) await mkdir(target, { recursive: true });
  else if (!to.remote.Bucket) {
    if (call.has("remove")) throw new Error("--remove is not supported for all buckets at once: name a bucket");
    for (const Bucket of await topFoldersOf(from))
      await to.remote.s3.createBucket({ Bucket }).catch(unless("BucketAlreadyOwnedByYou"));
  }
  const patterns = (call.flags.get("exclude") ?? []).map(wildcard);
  const isExcluded = (path: string) => patterns.some((pattern) => pattern.test(path));
  const unmatched = new Map<string, Entry>();
  for await (const entry of to.walk()) if (!isExcluded(entry.path)) unmatched.set(entry.path, entry);
  await forEachOf(from.walk(), CONCURRENCY, async ({ path, size, modifiedMs }) => {
    const present = unmatched.get(path);
    unmatched.delete(path);
    if (isExcluded(path) || (present?.size === size && present.modifiedMs >= modifiedMs)) return;
    if (!present || call.has("overwrite")) await transfer(call, from.child(path), to.child(path), attributes);
    else call.warn(`${to.child(path).name} exists, and stays; --overwrite replaces it`);
  });
  if (!call.has("remove") || call.exitCode !== 0) return;
  await forEachOf([...unmatched.keys()], CONCURRENCY, async (path) => {
    const extra = to.child(path);
    await extra.remove();
    await call.print({ key: extra.name }, `Removed \`${extra.name}\`.`);
  });
}

async function topFoldersOf({ name, remote }: CopyEndpoint): Promise<string[]> {
  if (remote?.Bucket) throw new Error("name a bucket in the target");
  if (remote) return (await bucketsOf(remote)).map(({ Bucket }) => Bucket);
  return (await readdir(name, { withFileTypes: true })).filter((each) => each.isDirectory()).map((each) => each.name);
}

function checkEnds(from: CopyEndpoint, to: CopyEndpoint): void {
  // Otherwise a mistyped alias would become a local folder, and the script would succeed.
  if (!from.remote && !to.remote)
    throw new Error(`neither ${from.name} nor ${to.name} begins with an alias: run mc alias set`);
  if (to.name.startsWith(withSlash(from.name))) throw new Error("a folder can't be copied into itself");
}

async function transfer(call: Call, from: CopyEndpoint, to: CopyEndpoint, given: Attributes): Promise<void> {
  const { body, size, attributes } = await from.read();
  try {
    await to.write({ body, size, attributes: { ...attributes, ...given } });
  } finally {
    body.destroy();
  }
  await call.print({ source: from.name, target: to.name, size }, `\`${from.name}\` -> \`${to.name}\``);
}

/** Reads `--attr "Cache-Control=max-age=60;owner='a;b'"` and the flags beside it. */
function attributesOf(call: Call): Attributes {
  const all: Attributes = { Tagging: call.value("tags"), StorageClass: call.value("storage-class") as StorageClass };
  for (const pair of call.value("attr")?.match(/("[^"]*"|'[^']*'|[^;])+/g) ?? []) {
    const [, given, , value = ""] = /^\s*([\w.-]+)=(["']?)(.*)\2$/.exec(pair) ?? [];
    if (!given) throw new Error(`--attr ${pair}: expected NAME=VALUE`);
    const name = given.toLowerCase();
    const field = HEADER_FIELDS.find((each) => each.toLowerCase() === name.replace("-", ""));
    if (field) all[field] = value;
    else if (name === "x-amz-acl") all.ACL = value as ObjectCannedACL;
    else if (/^(expires$|x-amz-(?!meta-))/.test(name)) throw new Error(`--attr ${given} is not supported`);
    else all.Metadata = { ...all.Metadata, [name.replace(/^x-amz-meta-/, "")]: value };
  }
  return all;
}

/** `*` also matches slashes. */
function wildcard(pattern: string): RegExp {
  return new RegExp(
    `^${pattern
      .replaceAll(/[^\w*?]/g, "\\$&")
      .replaceAll("?", ".")
      .replaceAll(/\*+/g, ".*")}$`,
    "s",
  );
}
