import { createReadStream, createWriteStream } from "node:fs";
import { mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { PutObjectRequest } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { lookup } from "mime-types";
import { MIB } from "../../../core/limits.ts";
import { SystemRandom } from "../../../core/random.ts";
import { readAliases } from "./aliases.ts";
import { type Call, unless } from "./call.ts";
import { bucketsOf, isFolder, pagesOf, type Remote, remoteAt, withSlash } from "./remote.ts";

export const HEADER_FIELDS = [
  "ContentType",
  "CacheControl",
  "ContentEncoding",
  "ContentDisposition",
  "ContentLanguage",
] as const;

export type Attributes = Pick<
  PutObjectRequest,
  (typeof HEADER_FIELDS)[number] | "Metadata" | "Tagging" | "StorageClass" | "ACL"
>;

interface Content {
  readonly body: Readable;
  readonly size: number;
  readonly attributes: Attributes;
}

export interface Entry {
  /** Relative to the folder. */
  readonly path: string;
  readonly size: number;
  readonly modifiedMs: number;
}

/** One end of a copy: a file or folder on this machine, or an object or prefix on a server. */
export interface CopyEndpoint {
  readonly name: string;
  readonly baseName: string;
  readonly remote?: Remote;
  child(path: string): CopyEndpoint;
  isFolder(): Promise<boolean>;
  walk(): AsyncGenerator<Entry>;
  read(): Promise<Content>;
  write(content: Content): Promise<unknown>;
  remove(): Promise<unknown>;
}

export async function endpointAt(call: Call, target: string): Promise<CopyEndpoint> {
  const isRemote = (await readAliases(call)).has(target.split("/")[0] as string);
  return isRemote ? onServer(await remoteAt(call, target)) : onDisk(target);
}

function onDisk(name: string): CopyEndpoint {
  return {
    name,
    baseName: basename(resolve(name)),
    child(path) {
      if (path.split(/[/\\]/).includes("..")) throw new Error(`the key ${path} would leave the folder ${name}`);
      return onDisk(join(name, path));
    },
    isFolder: async () => name.endsWith("/") || (await stat(name).catch(unless("ENOENT")))?.isDirectory() === true,
    walk: () => filesIn(name, ""),
    async read() {
      const { size } = await stat(name);
      return {
        body: createReadStream(name),
        size,
        attributes: { ContentType: lookup(name) || "application/octet-stream" },
      };
    },
    async write({ body }) {
      // A rename would replace a device such as /dev/null.
      if (name.startsWith("/dev/") && !name.startsWith("/dev/shm/")) return pipeline(body, createWriteStream(name));
      const temporary = join(dirname(name), `.${new SystemRandom().hex(8)}.part`);
      await mkdir(dirname(name), { recursive: true });
      try {
        await pipeline(body, createWriteStream(temporary));
        await rename(temporary, name);
      } finally {
        await rm(temporary, { force: true });
      }
    },
    remove: () => rm(name),
  };
}

/** Like mc, follows symbolic links to files, but not to folders. */
async function* filesIn(root: string, folder: string): AsyncGenerator<Entry> {
  for (const entry of await readdir(join(root, folder), { withFileTypes: true })) {
    const path = folder + entry.name;
    if (entry.isDirectory()) yield* filesIn(root, `${path}/`);
    const found = await stat(join(root, path)).catch(unless("ENOENT", "ELOOP"));
    if (found?.isFile()) yield { path, size: found.size, modifiedMs: found.mtimeMs };
  }
}

function onServer(remote: Remote): CopyEndpoint {
  const { s3, alias, Bucket, Key } = remote;
  const prefix = withSlash(Key);
  return {
    name: [alias, Bucket, Key].filter(Boolean).join("/"),
    baseName: basename(Key) || Bucket,
    remote,
    child(path) {
      const [first = "", ...rest] = path.split("/");
      return onServer(Bucket ? { ...remote, Key: prefix + path } : { ...remote, Bucket: first, Key: rest.join("/") });
    },
    // To upload or download one object, a user need not be allowed to list.
    isFolder: async () => (await isFolder(remote).catch(unless("AccessDenied"))) ?? false,
    async *walk() {
      for (const bucket of await bucketsOf({ ...remote, Key: prefix })) {
        for await (const page of pagesOf(bucket)) {
          for (const { Key: key, Size: size = 0, LastModified } of page) {
            const path = Bucket ? key.slice(prefix.length) : `${bucket.Bucket}/${key}`;
            if (!key.endsWith("/")) yield { path, size, modifiedMs: Number(LastModified) };
          }
        }
      }
    },
    async read() {
      const found = await s3.getObject({ Bucket, Key });
      const attributes = Object.fromEntries(
        [...HEADER_FIELDS, "Metadata" as const].map((field) => [field, found[field]]),
      );
      return { body: found.Body as Readable, size: found.ContentLength ?? 0, attributes };
    },
    write({ body, size, attributes }) {
      const partSize = Math.max(16 * MIB, Math.ceil(size / 9_000));
      return new Upload({
        client: s3,
        params: { ...attributes, Bucket, Key, Body: body },
        partSize,
        queueSize: 1,
      }).done();
    },
    remove: () => s3.deleteObject({ Bucket, Key }),
  };
}
