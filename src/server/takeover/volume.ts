/** The only code that touches MinIO's files. It reads them, and follows no symbolic link. */
import { hash } from "node:crypto";
import * as fs from "node:fs";
import { open } from "node:fs/promises";
import path from "node:path";
import { setImmediate as turn } from "node:timers/promises";
import { MINIO_FOLDER } from "../../config/minio/takeover-state.ts";
import { formatBytes } from "../../core/format.ts";
import { MIB } from "../../core/limits.ts";
import { MasterKeys } from "./format/encryption.ts";
import { type Hashes, loadHashes } from "./format/hashes.ts";
import { Problems, unsupportedFormat } from "./problems.ts";

export const IAM_FOLDER = `${MINIO_FOLDER}/config/iam`;
export const IAM_KINDS = [
  "users",
  "service-accounts",
  "groups",
  "policies",
  "policydb/users",
  "policydb/groups",
] as const;

/** Small versions are inside `xl.meta`. This holds 10,000 of them. */
const FILE_MAX_BYTES = 192 * MIB;

/** Metadata is read synchronously, which takes a fraction of the CPU time. Health probes get a turn this often. */
const STEP_COUNT = 32;

/** Plain files that nobody misses. Any other one may be the operator's only copy, and is reported. */
const IGNORED = [
  // The data of versions, and what interrupted writes leave.
  /\/([0-9a-f-]{36}\/part\.\d+(\.meta)?|xl\.meta\.bkp)$/,
  // Hidden files and folders, such as `._xl.meta`, `.gitignore` and all within `.minio.sys`.
  /(^|\/)\./,
  // The indexes and recycle bins of a NAS or Windows.
  /\/(@eaDir|@tmp|[@#]recycle|\$RECYCLE\.BIN|__MACOSX)\//i,
  // What file managers note about a folder or a file.
  /(\/(desktop\.ini|(eh)?thumbs\.db|Icon\r)|Zone\.Identifier)$/i,
];

export function settingsPathOf(bucket: string): string {
  return `${MINIO_FOLDER}/buckets/${bucket}/.metadata.bin`;
}

/** All paths are relative to the volume. */
export class Volume {
  readonly folder: string;
  readonly hashes: Hashes;
  readonly masterKeys: MasterKeys;
  readonly signal: AbortSignal;
  private readonly root: string;
  private stepCount = 0;

  static async open(folder: string, masterKeys: readonly string[], signal: AbortSignal): Promise<Volume> {
    return new Volume(folder, await loadHashes(), new MasterKeys(masterKeys), signal);
  }

  private constructor(folder: string, hashes: Hashes, masterKeys: MasterKeys, signal: AbortSignal) {
    this.folder = folder;
    this.hashes = hashes;
    this.masterKeys = masterKeys;
    this.signal = signal;
    this.root = fs.realpathSync.native(folder);
  }

  /** The folders that MinIO takes for buckets. */
  buckets(): string[] {
    const folders = fs
      .readdirSync(this.root, { withFileTypes: true })
      .filter((each) => each.isDirectory() || each.isSymbolicLink());
    return folders
      .map(({ name }) => name)
      .filter((name) => !/^(\.|lost\+found$)/.test(name))
      .sort();
  }

  stat(name: string): fs.Stats | undefined {
    return fs.lstatSync(path.join(this.root, name), { throwIfNoEntry: false });
  }

  sizeOf(name: string): number {
    const stats = this.stat(name);
    if (!stats?.isFile()) throw new Error(`the file ${name} is missing`);
    return stats.size;
  }

  read(name: string, maxBytes = FILE_MAX_BYTES): Buffer {
    if (this.sizeOf(name) > maxBytes) throw new Error(`the file ${name} is larger than ${formatBytes(maxBytes)}`);
    return fs.readFileSync(this.resolve(name));
  }

  async *chunks(name: string, chunkBytes: number): AsyncGenerator<Buffer> {
    let restBytes = this.sizeOf(name);
    const file = await open(this.resolve(name));
    try {
      while (restBytes > 0) {
        this.signal.throwIfAborted();
        const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(Math.min(chunkBytes, restBytes)));
        if (bytesRead === 0) return;
        restBytes -= bytesRead;
        yield buffer.subarray(0, bytesRead);
      }
    } finally {
      await file.close();
    }
  }

  /** Yields the folders that have an `xl.meta`, in any order. */
  async *objectsIn(folder: string, problems: Problems): AsyncGenerator<string> {
    for (const entry of this.entriesOf(folder, problems)) {
      if (++this.stepCount % STEP_COUNT === 0) await turn();
      this.signal.throwIfAborted();
      const name = `${folder}/${entry.name}`;
      if (entry.isDirectory()) yield* this.objectsIn(name, problems);
      else if (entry.name === "xl.meta") yield folder;
      else if (entry.name === "xl.json") problems.add(folder, unsupportedFormat("it has the format xl.json"));
      else if (!entry.isFile() || !IGNORED.some((pattern) => pattern.test(name)))
        problems.add(name, "it is a plain file or a link, not one of MinIO's objects");
    }
  }

  async hasObjectsIn(folder: string): Promise<boolean> {
    for await (const _first of this.objectsIn(folder, new Problems())) return true;
    return false;
  }

  /** MinIO takes any folder for a bucket, including one that holds only its certificates. */
  async hasOnlyOtherFiles(folder: string): Promise<boolean> {
    const [first] = this.entriesOf(folder, new Problems());
    return first !== undefined && !(await this.hasObjectsIn(folder));
  }

  /** Changes with any object, bucket setting or user. It needs no master key, and no decoder that may change. */
  async digest(): Promise<string> {
    const buckets = this.buckets();
    const ignored = new Problems();
    const digestOf = (text: string) => BigInt(`0x${hash("sha256", text)}`);
    // Unlike a hash of the list, XOR needs no sorting.
    let digest = 0n;
    for (const top of [
      ...buckets,
      ...buckets.map(settingsPathOf),
      ...IAM_KINDS.map((kind) => `${IAM_FOLDER}/${kind}`),
    ]) {
      for await (const name of this.objectsIn(top, ignored)) {
        digest ^= digestOf(name + (await ignored.attempt(name, () => hash("sha1", this.read(`${name}/xl.meta`)))));
      }
    }
    return digest.toString(16);
  }

  private *entriesOf(folder: string, problems: Problems): Generator<fs.Dirent> {
    let directory: fs.Dir | undefined;
    try {
      if (folder.startsWith(MINIO_FOLDER) && !this.stat(folder)) return;
      directory = fs.opendirSync(this.resolve(folder));
      for (let entry = directory.readSync(); entry; entry = directory.readSync()) yield entry;
    } catch (error) {
      problems.add(folder, error);
    } finally {
      directory?.closeSync();
    }
  }

  private resolve(name: string): string {
    const whole = path.join(this.root, name);
    if (fs.realpathSync.native(whole) !== whole) throw new Error(`${name} leads through a symbolic link`);
    return whole;
  }
}
