import { createReadStream, createWriteStream, openAsBlob, rmSync } from "node:fs";
import { mkdir, realpath, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { Cask, DownloadOptions } from "../../client/cask-on-node.ts";
import type { Content } from "../../client/upload.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { formatBytes } from "../../core/format.ts";
import { exportedKeyIn, isKey } from "../../core/key.ts";
import { blobHashIn } from "../../core/place.ts";
import { printable, quoted, quotedPath } from "../../core/printable.ts";
import { removeBlob } from "./remove-blob.ts";
import type { Terminal } from "./terminal.ts";

/** An object in a bucket, or a prefix if `name` is empty or ends with a slash. */
interface ObjectPath {
  readonly bucket: string;
  readonly name: string;
}

export function placeIn(text: string): ObjectPath {
  const [bucket = "", ...name] = text.split("/");
  return { bucket, name: name.join("/") };
}

interface UploadSource {
  readonly name: string;
  readonly content: Content;
  readonly sizeBytes: number | null;
}

/** `-` is the standard input. Pipes, devices and files of the kernel have no known size. */
export async function sourceOf(path: string): Promise<UploadSource> {
  if (path === "-") return { name: "-", content: process.stdin, sizeBytes: null };
  const stats = await stat(path).catch((error: unknown) => {
    throw new CaskError("BAD_REQUEST", `cannot read ${path}: ${messageOf(error)}`, error);
  });
  if (stats.isDirectory())
    throw new CaskError(
      "BAD_REQUEST",
      `${path} is a folder: store it in a bucket, such as cask put ${quotedPath(path)} <bucket>/`,
    );
  const name = basename(path);
  if (!stats.isFile() || stats.size === 0) return { name, content: createReadStream(path), sizeBytes: null };
  const blob = await openAsBlob(path); // fails if the file changes, but has its size only modulo 4 GiB
  return { name, content: { size: stats.size, stream: () => blob.stream() }, sizeBytes: stats.size };
}

export async function putFiles(cask: Cask, terminal: Terminal, paths: readonly string[], to: string): Promise<void> {
  const { bucket, name } = placeIn(to);
  const isFolder = name === "" || name.endsWith("/");
  if (!isFolder && paths.length > 1) {
    throw new CaskError("BAD_REQUEST", `${to} is one object: add a slash to store ${paths.length} files under it`);
  }
  if (isFolder && paths.includes("-")) {
    throw new CaskError(
      "BAD_REQUEST",
      `standard input has no name: name the object, such as ${bucket}/${name}backup.tar`,
    );
  }
  const sources = await Promise.all(paths.map(sourceOf));
  const names = sources.map((source) => source.name);
  const twice = names.find((each, i) => names.indexOf(each) !== i);
  if (twice !== undefined) throw new CaskError("BAD_REQUEST", `two files are named ${twice}: store them one by one`);
  for (const source of sources) {
    const inParts = source.sizeBytes === null; // a pipe can't be read again when it turns out to be too large
    const stored = await terminal.progress(source.name, source.sizeBytes, (onProgress) =>
      cask.bucket(bucket).put(isFolder ? name + source.name : name, source.content, { onProgress, inParts }),
    );
    await terminal.result(stored, `${stored.bucket}/${stored.name}  ${formatBytes(stored.size)}`);
  }
}

/** Stores local files under their hashes, and prints these. */
export async function putBlobs(cask: Cask, terminal: Terminal, paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    const { name, content, sizeBytes } = await sourceOf(path);
    const stored = await terminal.progress(name, sizeBytes, (onProgress) => cask.store(content, { onProgress }));
    await terminal.result({ file: path, ...stored }, paths.length === 1 ? stored.key : `${stored.key}  ${path}`);
  }
}

/** Fetches `bucket/name` or a key. `to`: a file, a folder, or `-` for the standard output. */
export async function get(
  cask: Cask,
  terminal: Terminal,
  from: string,
  to = "./",
  earlier: DownloadOptions = {},
): Promise<void> {
  const { bucket, name } = placeIn(from);
  if (!isKey(from) && name === "")
    throw new CaskError("BAD_REQUEST", `name an object: cask get ${quoted(bucket)}/<key>`);
  const target = to === "-" ? null : await targetOf(to, isKey(from) ? from.slice(5) : basename(name));
  const response = await (isKey(from) ? cask.fetch(from) : cask.bucket(bucket).get(name, earlier));
  if (!response?.body) {
    const isEarlier = Boolean(earlier.at ?? earlier.version);
    throw isEarlier ? new CaskError("NOT_FOUND", `no such version of ${from} was found`) : notFound(from);
  }
  const sizeBytes = Number(response.headers.get("content-length"));
  const body = Readable.fromWeb(response.body);
  if (target === null) return pipeline(body, process.stdout, { end: false });
  await terminal.progress(basename(target.path), sizeBytes, async (advance) => {
    const content = counted(body, advance);
    if (target.isSpecial) await pipeline(content, createWriteStream(target.path));
    else await writeWhole(content, target.path);
  });
  await terminal.result({ file: target.path, size: sizeBytes }, `${target.path}  ${formatBytes(sizeBytes)}`);
}

/** A listener for `data` would start the stream, and lose what arrives before the file is open. */
export async function* counted(chunks: AsyncIterable<Uint8Array>, advance: (done: number) => void) {
  let done = 0;
  for await (const chunk of chunks) {
    yield chunk;
    done += chunk.length;
    advance(done);
  }
}

/** `isSpecial`: a pipe or device, which must not be replaced. */
async function targetOf(to: string, name: string): Promise<{ readonly path: string; readonly isSpecial: boolean }> {
  const stats = await stat(to).catch(() => null);
  const path = to.endsWith("/") || stats?.isDirectory() ? join(to, name) : to;
  return { path, isSpecial: path === to && stats !== null && !stats.isFile() };
}

/** The file appears under its name when its hash was verified. */
export async function writeWhole(content: AsyncIterable<Uint8Array>, to: string): Promise<void> {
  const path = await realpath(to).catch(() => to); // a link stays one
  const unfinished = `${path}.${process.pid}.part`;
  await mkdir(dirname(path), { recursive: true });
  const onInterrupt = () => {
    rmSync(unfinished, { force: true });
    process.kill(process.pid, "SIGINT"); // now without this listener
  };
  process.once("SIGINT", onInterrupt);
  try {
    await pipeline(content, createWriteStream(unfinished, { flags: "wx" }));
    await rename(unfinished, path);
  } catch (error) {
    await rm(unfinished, { force: true });
    throw error;
  } finally {
    process.off("SIGINT", onInterrupt);
  }
}

/** Lists buckets, or the objects whose keys begin with `place`. */
export async function list(cask: Cask, terminal: Terminal, place: string | undefined, at?: Date): Promise<void> {
  if (place === undefined) {
    for (const bucket of await cask.buckets()) await terminal.result({ bucket }, `${bucket}/`);
    return;
  }
  const { bucket, name } = placeIn(place);
  for await (const entry of cask.bucket(bucket).list({ prefix: name, at })) {
    const { name, size, modified } = entry;
    const line = `${modified.slice(0, 16).replace("T", " ")}  ${formatBytes(size).padStart(9)}  ${name}`;
    await terminal.result({ bucket, ...entry }, entry.uncertain ? `${line}  (uncertain: a clock was wrong)` : line);
  }
}

/** Prints the hash and the size in bytes of each standalone blob, sorted, for `cut` and `comm`. */
export async function listBlobs(cask: Cask, terminal: Terminal, after: string | undefined): Promise<void> {
  for await (const blob of cask.blobs({ after })) await terminal.result(blob, `${blob.key} ${blob.size}`);
}

export async function remove(cask: Cask, terminal: Terminal, files: readonly string[], yes = false): Promise<void> {
  for (const file of files) {
    const { bucket, name } = placeIn(file);
    const blobHash = blobHashIn(file);
    const bareHash = blobHash ? null : exportedKeyIn(file);
    if (bareHash) throw new CaskError("BAD_REQUEST", `${file.trim()} is no object: did you mean ${bareHash}?`);
    if (blobHash) await removeBlob(cask, terminal, blobHash, yes);
    else if (await cask.bucket(bucket).delete(name)) {
      const undo = `cask undelete ${quoted(file)}`;
      const advice = printable(undo) === undo ? ` (${undo} restores it)` : "";
      await terminal.result({ deleted: file }, `deleted ${file}${advice}`);
    } else if (name.endsWith("/")) throw new CaskError("NOT_FOUND", `there is no object ${file}: -r deletes a folder`);
    else throw notFound(file);
  }
}

export async function undelete(cask: Cask, terminal: Terminal, file: string): Promise<void> {
  const { bucket, name } = placeIn(file);
  const restored = await cask.bucket(bucket).undelete(name);
  if (!restored)
    throw new CaskError("NOT_FOUND", `${file} was not deleted, or its data is no longer kept (CASK_FILES_KEEP)`);
  await terminal.result(restored, `restored ${file}`);
}

function notFound(what: string): CaskError {
  return new CaskError("NOT_FOUND", `${what} does not exist`);
}
