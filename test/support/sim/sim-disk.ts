import type { Clock } from "../../../src/core/async/clock.ts";
import type { Random } from "../../../src/core/random.ts";
import { PowerCut } from "./power-cut.ts";
import { simError } from "./sim-errors.ts";
import { SimFile } from "./sim-file.ts";
import { type EntryChange, type Rename, SimFolder, type SimNode, setEntry } from "./sim-folder.ts";
import { SimProcess } from "./sim-process.ts";

/**
 * A call before it is executed. `to` is the destination of `rename`, `bytes` the length of `read`
 * and `write`.
 */
export interface SimCall {
  readonly name: string;
  readonly path: string;
  readonly to?: string;
  readonly bytes?: number;
}

/**
 * Undefined: the call is executed. An error: it fails. A promise: it hangs until the promise
 * settles.
 */
export type Verdict = Error | undefined | Promise<Error | undefined>;

export interface SimDiskOptions {
  readonly totalBytes?: number;
  /** Provides file times and delays. */
  readonly clock?: Clock;
}

const DEFAULT_TOTAL_BYTES = 64 * 2 ** 30;

/**
 * A disk with a file system in memory. Writes are visible immediately, but survive a power cut with
 * certainty only after a sync of the file, and new or deleted names only after a sync of their
 * folder. The test controls power cuts (`crash`), corruption, errors and delays. The same test with
 * the same seed always has the same result. The file system is stricter than a journaling one: each
 * unsynced change is kept or lost separately. Only a rename is atomic: one of the two names always
 * exists.
 */
export class SimDisk {
  totalBytes: number;
  /** Called before every call of every process. May kill that process. */
  beforeCall: (call: SimCall, by: SimProcess) => Verdict = () => undefined;
  /** Returns how long a call takes in milliseconds. */
  latencyMs: (call: SimCall) => number = () => 0;
  /** The number of calls so far. */
  calls = 0;
  /** Files that could not be truncated, and so still have bytes that their process withdrew. */
  readonly uncut = new Set<string>();
  /**
   * The content of the SQLite file with the list of names. All its transactions are durable.
   */
  metastore: Uint8Array | undefined;
  /** The space that this file and its log take. Only `chargeForMetadata` changes it. */
  metadataSpace = { fileBytes: 0, logBytes: 0 };
  /** Set if that file was deleted while a process had it open. */
  hasLostDirectory = false;
  /** An earlier one, which an operator may restore. */
  directoryBackup: Uint8Array | undefined;
  /**
   * True after a segment was removed, or the header of a record was damaged, because a scan trusts no deletion record
   * directly behind that. Blobs that such records deleted are then visible again, except to a node with a checkpoint.
   */
  mayHaveLostDeletions = false;
  readonly clock: Clock | undefined;
  private root: SimFolder;
  private usedBytes = 0;
  private lastIno = 1;
  private lastNs = 0n;
  private changes = 0;
  private readonly processes = new Set<SimProcess>();
  private readonly dirty = new Set<SimFolder>();
  private readonly locks = new Map<string, SimProcess>();
  /**
   * Folders by path, until one is moved or removed. Nearly all calls use files in a few hundred
   * folders.
   */
  private readonly folders = new Map<string, SimFolder>();

  constructor({ totalBytes = DEFAULT_TOTAL_BYTES, clock }: SimDiskOptions = {}) {
    this.totalBytes = totalBytes;
    this.clock = clock;
    this.root = new SimFolder(1);
    this.root.links = 1;
  }

  /** Starts a process that uses this disk. */
  start(): SimProcess {
    const process = new SimProcess(this);
    this.processes.add(process);
    return process;
  }

  get freeBytes(): number {
    return Math.max(0, this.totalBytes - this.usedBytes - this.metadataBytes);
  }

  get metadataBytes(): number {
    return this.metadataSpace.fileBytes + this.metadataSpace.logBytes;
  }

  /** Sets the free space. */
  set freeBytes(bytes: number) {
    this.totalBytes = this.usedBytes + this.metadataBytes + bytes;
  }

  /**
   * Returns the disk as it would be after a power cut now. Ends all processes. This disk stays
   * unchanged for inspection.
   */
  crash(random: Random): SimDisk {
    for (const process of this.processes) process.kill();
    const cut = new PowerCut(random);
    const spared = this.namesAfter(cut);
    const disk = new SimDisk({ totalBytes: this.totalBytes, ...(this.clock ? { clock: this.clock } : {}) });
    disk.beforeCall = this.beforeCall;
    disk.latencyMs = this.latencyMs;
    disk.calls = this.calls;
    disk.mayHaveLostDeletions = this.mayHaveLostDeletions;
    disk.metastore = this.metastore;
    disk.metadataSpace = { ...this.metadataSpace };
    disk.directoryBackup = this.directoryBackup;
    disk.lastIno = this.lastIno;
    disk.lastNs = this.lastNs;
    const copies = new Map<SimNode, SimNode>();
    const copy = (node: SimNode): SimNode => {
      const known = copies.get(node);
      if (known) return known;
      const made = node.kind === "file" ? new SimFile(node.ino, node.afterCut(cut)) : new SimFolder(node.ino);
      copies.set(node, made);
      made.mtimeNs = node.mtimeNs;
      made.ctimeNs = node.ctimeNs;
      if (made.kind === "file") disk.usedBytes += made.size;
      else
        for (const [name, each] of spared.get(node as SimFolder) ?? (node as SimFolder).synced)
          link(made, name, copy(each));
      return made;
    };
    disk.root = copy(this.root) as SimFolder;
    disk.root.links = 1;
    return disk;
  }

  /** Returns the names in each folder with unsynced changes after the cut. */
  private namesAfter(cut: PowerCut): Map<SimFolder, Map<string, SimNode>> {
    const after = new Map<SimFolder, Map<string, SimNode>>();
    for (const folder of this.dirty) after.set(folder, new Map(folder.synced));
    const unsynced = [...this.dirty].flatMap((folder) => folder.unsynced).sort((a, b) => a.order - b.order);
    const spared = new Set<EntryChange>();
    for (const change of unsynced) {
      if (!isSpared(change, { cut, spared, isUnsynced: (other) => other.folder.unsynced.includes(other) })) continue;
      spared.add(change);
      setEntry(after.get(change.folder) as Map<string, SimNode>, change);
    }
    return after;
  }

  // System calls of processes. Each is immediate and atomic.

  find(path: string, syscall: string): SimNode {
    const cut = path.lastIndexOf("/");
    const folder = this.folders.get(path.slice(0, cut));
    if (!folder) return this.walk(path, syscall);
    const node = cut === path.length - 1 ? folder : folder.entries.get(path.slice(cut + 1));
    if (!node) throw simError("ENOENT", syscall, path);
    return node;
  }

  private walk(path: string, syscall: string): SimNode {
    let node: SimNode = this.root;
    for (let begin = 0, end = 0; begin < path.length; begin = end + 1) {
      end = path.indexOf("/", begin);
      if (end < 0) end = path.length;
      if (end === begin) continue;
      if (node.kind !== "folder") throw simError("ENOTDIR", syscall, path);
      const next: SimNode | undefined = node.entries.get(path.slice(begin, end));
      if (!next) throw simError("ENOENT", syscall, path);
      node = next;
      if (node.kind === "folder") this.folders.set(path.slice(0, end), node);
    }
    return node;
  }

  /** Returns the folder of the last name in a path, whether that name exists or not. */
  parentOf(path: string, syscall: string): { folder: SimFolder; name: string; node: SimNode | undefined } {
    const cut = path.lastIndexOf("/");
    const folder = this.find(path.slice(0, cut), syscall);
    if (folder.kind !== "folder") throw simError("ENOTDIR", syscall, path);
    const name = path.slice(cut + 1);
    return { folder, name, node: folder.entries.get(name) };
  }

  createFile(path: string): SimFile {
    const { folder, name } = this.parentOf(path, "open");
    const file = new SimFile(++this.lastIno);
    this.addName(folder, name, file);
    this.touch(file);
    return file;
  }

  mkdir(path: string): void {
    const { folder, name, node } = this.parentOf(path, "mkdir");
    if (node || name === "") throw simError("EEXIST", "mkdir", path);
    const made = new SimFolder(++this.lastIno);
    this.addName(folder, name, made);
    this.touch(made);
  }

  unlink(path: string): void {
    const { folder, name, node } = this.parentOf(path, "unlink");
    if (!node) throw simError("ENOENT", "unlink", path);
    if (node.kind === "folder") throw simError("EISDIR", "unlink", path);
    this.removeName(folder, name, node);
  }

  rmdir(path: string): void {
    const { folder, name, node } = this.parentOf(path, "rmdir");
    if (!node) throw simError("ENOENT", "rmdir", path);
    if (node.kind !== "folder") throw simError("ENOTDIR", "rmdir", path);
    if (node.entries.size > 0) throw simError("ENOTEMPTY", "rmdir", path);
    this.removeName(folder, name, node);
  }

  rename(path: string, to: string): void {
    const source = this.parentOf(path, "rename");
    const target = this.parentOf(to, "rename");
    const { node } = source;
    if (!node) throw simError("ENOENT", "rename", path);
    if (node.kind === "folder" && `${to}/`.startsWith(`${path}/`)) throw simError("EINVAL", "rename", path);
    if (target.node === node) return;
    if (target.node) this.assertReplaceable(node, target.node, to);
    if (node.kind === "folder") this.folders.clear();
    const rename: Rename = { added: undefined };
    if (target.node) this.unlinked(target.node);
    rename.added = this.changeName(target.folder, target.name, node, rename);
    this.changeName(source.folder, source.name, undefined, rename);
    this.touchChange(node);
  }

  write(file: SimFile, bytes: Uint8Array, at: number, path: string): number {
    const growth = Math.max(0, at + bytes.length - file.size);
    const fits = Math.min(bytes.length, bytes.length - growth + this.freeBytes);
    if (bytes.length > 0 && fits <= 0) throw simError("ENOSPC", "write", path);
    const written = bytes.subarray(0, fits);
    const before = file.size;
    file.write(written, at);
    this.usedBytes += file.size - before;
    this.touch(file);
    return written.length;
  }

  truncate(file: SimFile, size: number, path: string): void {
    if (size - file.size > this.freeBytes) throw simError("ENOSPC", "ftruncate", path);
    this.usedBytes += size - file.size;
    file.truncate(size);
    this.touch(file);
  }

  sync(node: SimNode): void {
    node.sync();
  }

  opened(node: SimNode): void {
    node.handles++;
  }

  released(node: SimNode): void {
    node.handles--;
    this.freeIfUnused(node);
  }

  lock(file: string, by: SimProcess): boolean {
    if (this.locks.has(file)) return false;
    this.locks.set(file, by);
    return true;
  }

  unlock(file: string, by: SimProcess): void {
    if (this.locks.get(file) === by) this.locks.delete(file);
  }

  // Faults of the disk and actions of an operator. They are immediate, durable, and not system
  // calls.

  /** Returns the visible bytes of a file. */
  bytesOf(path: string): Buffer {
    return Buffer.from(this.fileAt(path).bytes);
  }

  /** Returns the entry at a path without a system call, or undefined. */
  at(path: string): SimNode | undefined {
    const cut = path.lastIndexOf("/");
    const folder = this.folders.get(path.slice(0, cut));
    if (folder) return folder.entries.get(path.slice(cut + 1));
    return namesOf(path).reduce<SimNode | undefined>(
      (node, name) => (node?.kind === "folder" ? node.entries.get(name) : undefined),
      this.root,
    );
  }

  has(path: string): boolean {
    return this.at(path) !== undefined;
  }

  namesIn(path: string): string[] {
    const folder = this.find(path, "scandir");
    return folder.kind === "folder" ? [...folder.entries.keys()] : [];
  }

  /** Writes a complete file in an existing folder. */
  put(path: string, bytes: Uint8Array): void {
    const { folder, node } = this.parentOf(path, "open");
    const file = node?.kind === "file" ? node : this.createFile(path);
    this.setBytes(file, Buffer.from(bytes));
    this.touch(file);
    folder.sync();
  }

  remove(path: string): void {
    this.unlink(path);
    this.parentOf(path, "unlink").folder.sync();
  }

  /** Changes the bytes of a file without changing its times, like a failing disk. */
  rot(path: string, change: (bytes: Buffer) => Uint8Array): void {
    const file = this.fileAt(path);
    this.setBytes(file, Buffer.from(change(Buffer.from(file.bytes))));
  }

  flip(path: string, at: number, mask = 1): void {
    this.rot(path, (bytes) => {
      bytes[at] = (bytes[at] as number) ^ mask;
      return bytes;
    });
  }

  private fileAt(path: string): SimFile {
    const node = this.find(path, "open");
    if (node.kind !== "file") throw simError("EISDIR", "open", path);
    return node;
  }

  private setBytes(file: SimFile, bytes: Buffer): void {
    this.usedBytes += bytes.length - file.size;
    file.rot(bytes);
  }

  private assertReplaceable(node: SimNode, replaced: SimNode, path: string): void {
    if (node.kind === "file" && replaced.kind === "folder") throw simError("EISDIR", "rename", path);
    if (node.kind === "folder" && replaced.kind === "file") throw simError("ENOTDIR", "rename", path);
    if (replaced.kind === "folder" && replaced.entries.size > 0) throw simError("ENOTEMPTY", "rename", path);
  }

  private addName(folder: SimFolder, name: string, node: SimNode): void {
    node.links++;
    this.changeName(folder, name, node);
  }

  private removeName(folder: SimFolder, name: string, node: SimNode): void {
    if (node.kind === "folder") this.folders.clear();
    this.changeName(folder, name, undefined);
    this.touchChange(node);
    this.unlinked(node);
  }

  private changeName(folder: SimFolder, name: string, node: SimNode | undefined, rename?: Rename): EntryChange {
    const change = { order: ++this.changes, folder, name, node, ...(rename ? { rename } : {}) };
    folder.change(change);
    this.dirty.add(folder);
    this.touch(folder);
    return change;
  }

  private unlinked(node: SimNode): void {
    node.links--;
    this.freeIfUnused(node);
  }

  private freeIfUnused(node: SimNode): void {
    if (node.kind === "file" && node.links === 0 && node.handles === 0) this.usedBytes -= node.size;
  }

  private touch(node: SimNode): void {
    this.touchChange(node);
    node.mtimeNs = node.ctimeNs;
  }

  /** Times never repeat, even while the clock stands still. */
  private touchChange(node: SimNode): void {
    const nowNs = BigInt(Math.floor(this.clock?.wallMs() ?? 0)) * 1_000_000n;
    this.lastNs = nowNs > this.lastNs ? nowNs : this.lastNs + 1n;
    node.ctimeNs = this.lastNs;
  }
}

interface Sparing {
  readonly cut: PowerCut;
  readonly spared: ReadonlySet<EntryChange>;
  readonly isUnsynced: (change: EntryChange) => boolean;
}

/**
 * Within one folder, both halves of a rename are kept or lost together. Between two folders, the
 * second half is never kept alone.
 */
function isSpared(change: EntryChange, { cut, spared, isUnsynced }: Sparing): boolean {
  const added = change.rename?.added;
  if (!added || added === change) return cut.spares();
  const isAdded = spared.has(added) || !isUnsynced(added);
  return isAdded && (added.folder === change.folder || cut.spares());
}

function link(folder: SimFolder, name: string, node: SimNode): void {
  node.links++;
  folder.entries.set(name, node);
  folder.synced.set(name, node);
}

function namesOf(path: string): string[] {
  return path.split("/").filter((name) => name !== "");
}
