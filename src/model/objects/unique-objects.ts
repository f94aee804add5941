import { createHash } from "node:crypto";
import { posix } from "node:path";
import { CaskError, hasCode, ignoring } from "../../core/errors.ts";
import type { Upload } from "../../dht/blobs/put.ts";
import type { BlobSource } from "../../dht/peer/peer.ts";
import { chunksOf, closeOpened, contentChunks, copiesOf } from "../../dht/replica/opened.ts";
import { checkObjectKey } from "../metadata/object-key.ts";
import type { ObjectVersion } from "../metadata/object-version.ts";
import type { Objects } from "./objects.ts";
import type { Uses } from "./services.ts";
import type { StoredObject } from "./uploads.ts";

/** A unique key's stem ends with the content hash. In keys that cask generates, the time precedes it. */
const UNIQUE_STEM = /_([0-9a-f]{40})$/;

const ACCENTS = /\p{M}+/gu;

/** Some clients URL-encode keys twice, so generated keys avoid the characters that encoding changes. */
const NOT_PLAIN = /[^A-Za-z0-9._~/-]+/g;

export interface UniqueObjectsOptions extends Uses<"replicator" | "metastore" | "clock"> {
  readonly bucket: string;
  readonly objects: Pick<Objects, "put" | "find" | "findUnguarded" | "content">;
}

/**
 * Objects whose keys contain the time and the content hash, so that each key is used once. A deletion also applies to
 * an object that only an unreachable node knows.
 */
export class UniqueObjects {
  private readonly options: UniqueObjectsOptions;

  constructor(options: UniqueObjectsOptions) {
    this.options = options;
  }

  /**
   * Stores an object under a generated key, or under `path` if that contains the hash already. `sha1`: the hash that
   * the client expects. Rejects as `Objects.put` does, and with NAME_DELETED or KEY_COLLISION. `check` throws if the
   * key is not allowed.
   */
  async put(
    path: string,
    sha1: string | undefined,
    body: Upload,
    signal: AbortSignal,
    { check, uploader }: { readonly check?: (name: string) => void; readonly uploader?: string | undefined } = {},
  ): Promise<StoredObject> {
    const { bucket, objects } = this.options;
    const asked = cleanPath(path);
    if (asked === "" || path.endsWith("/")) throw new CaskError("BAD_REQUEST", "the object key is missing");
    checkObjectKey(hashIn(asked) === null ? uniqueName(asked, "0".repeat(40), this.seconds()) : asked);
    const object = { bucket, type: null, headers: {}, metadata: {}, expiresMs: null, sha1, uploader };
    let chosen = "";
    const name = (actual: string) => {
      chosen = this.nameFor(asked, actual);
      check?.(chosen);
      return chosen;
    };
    const checkStaged = (staged: BlobSource) => this.refuseTwin(chosen, staged, signal);
    return objects.put({ ...object, name }, { ...body, checkStaged }, signal);
  }

  /** A key keeps its content, although other bytes can be made to have the SHA-1 that it contains. */
  private async refuseTwin(name: string, staged: BlobSource, signal: AbortSignal): Promise<void> {
    const { bucket, objects } = this.options;
    const existing = objects.findUnguarded(bucket, name);
    // An object whose data is lost can be uploaded again.
    const opened = existing && (await objects.content(existing).open(signal).catch(ignoring("NOT_FOUND")));
    if (!existing || !opened) return;
    const stored = await sha256Of(copiesOf(chunksOf(opened))).finally(() => closeOpened(opened));
    if (stored === (await sha256Of(contentChunks(staged.read(), existing.sizeBytes)))) return;
    throw new CaskError("KEY_COLLISION", `different bytes with the same SHA-1 are already stored as ${name}`);
  }

  /** Rejects with NOT_FOUND, or with DONT_KNOW if that is uncertain. */
  async find(name: string): Promise<ObjectVersion> {
    if (this.isDeleted(name)) throw new CaskError("NOT_FOUND", "the object was deleted");
    return this.options.objects.find(this.options.bucket, name, "cockatiel");
  }

  /** Rejects with NOT_FOUND if no node has the object. */
  async remove(name: string, by?: string): Promise<void> {
    const { bucket, replicator, metastore } = this.options;
    await this.options.objects.find(bucket, name, "cockatiel").catch((error: unknown) => {
      if (hashIn(name) === null || !hasCode(error, "DONT_KNOW")) throw error;
    });
    await replicator.write({
      needs: "nothing",
      store: () => metastore.write("putDeleteMarker", bucket, name, metastore.newId(), by),
    });
  }

  private nameFor(asked: string, sha1: string): string {
    if (hashIn(asked) === sha1) {
      if (!this.isDeleted(asked)) return asked;
      throw new CaskError("NAME_DELETED", "an object with this key was deleted; upload it under another key");
    }
    for (let seconds = this.seconds(); ; seconds++) {
      const name = uniqueName(asked, sha1, seconds);
      if (!this.isDeleted(name)) return name;
    }
  }

  private isDeleted(name: string): boolean {
    return this.options.metastore.table.hasDeleteMarker(this.options.bucket, name);
  }

  private seconds(): number {
    return Math.floor(this.options.clock.wallMs() / 1_000);
  }
}

async function sha256Of(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of chunks) hash.update(chunk);
  return hash.digest("hex");
}

/** Returns the content hash in a unique key, or null for any other key. */
function hashIn(name: string): string | null {
  return UNIQUE_STEM.exec(split(name).stem)?.[1] ?? null;
}

/** Generates an object key: `docs/a.txt` becomes `docs/a_SECONDS_SHA1.txt`. */
function uniqueName(name: string, sha1: string, seconds: number): string {
  const plain = name.normalize("NFKD").replace(ACCENTS, "").replace(NOT_PLAIN, "_");
  const { stem, extension } = split(plain);
  return `${stem}_${seconds}_${sha1}${extension}`;
}

/** Drops empty and relative segments, so that clients can use the key as a path. */
function cleanPath(path: string): string {
  return path
    .split("/")
    .filter((part) => !["", ".", ".."].includes(part))
    .join("/");
}

function split(name: string) {
  const extension = posix.extname(name);
  return { stem: name.slice(0, name.length - extension.length), extension };
}
