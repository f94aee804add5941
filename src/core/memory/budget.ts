/**
 * The memory budget: how a machine's memory is divided among its processes, and a node's share among its caches, pools
 * and threads. Decision 126 has the measurements behind the numbers.
 */
import { totalmem } from "node:os";
import { KIB, MIB } from "../limits.ts";
import { cgroupLimits, type ReadText } from "./cgroups.ts";

/**
 * The pages of Node.js that a busy node runs. They count toward the budget of each node, but a machine holds them once.
 */
export const PROGRAM_BYTES = 40 * MIB;

const SUPERVISOR_BYTES = 32 * MIB;

/** The process of CASK_BACKUP with one large transfer. The budgets that allow more transfers have room for them. */
export const BACKUP_BYTES = 128 * MIB;

/** The least budget of a node that has no clients of its own. */
export const SMALLEST_BYTES = 128 * MIB;

/**
 * A busy node needs this much with the smallest sizes. They grow from here, and are the largest from AMPLE_BYTES on.
 */
const BUSY_BYTES = 176 * MIB;
const AMPLE_BYTES = 1_024 * MIB;

/**
 * A thread takes 10 to 20 MiB. A small budget gets a hash thread first, because that gains more than the read thread.
 */
const HASH_THREAD_MIN_BYTES = 192 * MIB;
const READ_THREAD_MIN_BYTES = 256 * MIB;

/** A node that takes the connections of clients gets this multiple of the memory of one that only stores replicas. */
const SERVING_WEIGHT = 1.5;

/** Further nodes take connections only if each then gets this much, which leaves room for a burst. */
const SERVING_AMONG_OTHERS_BYTES = 256 * MIB;

/** The index of a node has an entry for each replica, in pages that are partly empty. */
const INDEX_ENTRY_BYTES = 64;

/** The other sizes give way to the index in steps of this size. */
const INDEX_STEP_BYTES = 16 * MIB;

/** An upload that waits for memory holds its request and the first chunk of its body. */
export const WAITING_UPLOAD_BYTES = 96 * KIB;

export type MemorySizes = Readonly<ReturnType<typeof sizesFor>>;

/** The sizes of all that a node can do with less of. They grow in proportion to what its index leaves of its budget. */
export function sizesFor(budgetBytes: number, indexBytes = 0) {
  const spareBytes = Math.max(0, budgetBytes - indexBytes - BUSY_BYTES);
  const fraction = Math.min(1, spareBytes / (AMPLE_BYTES - BUSY_BYTES));
  const between = (least: number, most: number) => Math.floor(least + fraction * (most - least));
  const transferBytes = 6 * MIB + Math.floor(spareBytes / 4);
  return {
    budgetBytes,
    indexBytes,
    /** The allowance for large uploads and downloads. Further ones begin only while memory is measured to be free. */
    transferBytes,
    waitingUploadCount: Math.floor(transferBytes / WAITING_UPLOAD_BYTES),

    /** The connections of all ports. Each may hold as much as a waiting upload before a handler sees its request. */
    connectionCount: 1_024 + Math.floor(spareBytes / WAITING_UPLOAD_BYTES),

    /** The default of CASK_CACHE_BYTES. */
    blobCacheBytes: between(0, 64 * MIB),
    fingerprintCacheBytes: between(512 * KIB, 4 * MIB),
    /** Each cache of decoded records, such as the settings of buckets or compiled policies. */
    recordCacheBytes: between(8 * MIB, 64 * MIB),
    /** Replicas whose last verification the node remembers. */
    verifiedTimesCount: between(1_000, 20_000),
    /** For each connection to the metadata database. */
    sqliteCacheBytes: between(MIB, 16 * MIB),
    /** The vacuum of a larger database makes its temporary copy in a file. */
    vacuumInMemoryBytes: between(MIB, 8 * MIB),

    /** The pooled buffers of about 1 MiB for reads and uploads, and those of half that size for streams. */
    largeBufferCount: between(5, 72),
    streamBufferCount: between(8, 64),
    /** The pooled buffers for direct I/O. Further stages allocate their own memory, and go through the page cache. */
    stageBufferCount: between(3, 24),
    /** All staged uploads together. Above it, a new stage is a temporary file. */
    stagedBytes: between(4 * MIB, 32 * MIB),
    /** All large reads together. Above it, reads are small. */
    largeReadBytes: between(6 * MIB, 32 * MIB),
    /** Blocks that arrive in small chunks: those from S3, and from a disk with many readers. */
    collectedBlockBytes: between(2 * MIB, 16 * MIB),
    /** Each allowance for what requests hold besides large transfers. The upper limit keeps them within V8's heap. */
    requestBytes: Math.min(8 * MIB + Math.floor(spareBytes / 16), 256 * MIB),
    /** Each large upload to the S3 backend holds one or two parts. */
    s3UploadCount: between(1, 6),
    /** Each large transfer of a backup can buffer three multipart parts. */
    backupTransferCount: between(1, 8),
    /** The snowball archives that are held at a time, and likewise the large ZIP archives that are sent. */
    archiveCount: between(1, 4),

    /** The main thread can't keep more than four busy. With none, it hashes everything itself. */
    hashThreadCount: budgetBytes >= HASH_THREAD_MIN_BYTES ? between(1, 4) : 0,
    /** Each takes about 30 MiB with its buffers. With none, the main thread sends all downloads. */
    sendThreadCount: budgetBytes - indexBytes >= AMPLE_BYTES ? 4 : 0,
    hasReadThread: budgetBytes >= READ_THREAD_MIN_BYTES,
    /** How far the heap may grow beyond its live size before a full collection. */
    heapGrowthPercent: between(20, 200),
    /** Half of V8's young generation, on the main thread and on each other. */
    semiSpaceBytes: between(4 * MIB, 16 * MIB),
    threadSemiSpaceMib: between(1, 4),
    /** Buffers that are no longer used may add up to this before they are collected. */
    garbageBytes: between(6 * MIB, 128 * MIB),
    /** Whether a node that only stores replicas spends CPU time to keep its heap compact. */
    isScarce: budgetBytes < 160 * MIB,
    /** Whether there is room for the defaults of V8 and malloc. */
    isAmple: budgetBytes - indexBytes >= AMPLE_BYTES,
  };
}

let current = sizesFor(Number.POSITIVE_INFINITY);

/** The sizes for this process. They are the largest ones until `setBudget` is called. */
export function memorySizes(): MemorySizes {
  return current;
}

/** Must be called before the parts of a node are built. */
export function setBudget(bytes: number): void {
  current = sizesFor(bytes);
}

/**
 * Shrinks the sizes for an index with so many replicas, and returns whether that has grown. They grow again only at a
 * restart.
 */
export function reserveForIndex(replicaCount: number): boolean {
  const indexBytes = INDEX_STEP_BYTES * Math.floor((replicaCount * INDEX_ENTRY_BYTES) / INDEX_STEP_BYTES);
  if (indexBytes <= current.indexBytes) return false;
  current = sizesFor(current.budgetBytes, indexBytes);
  return true;
}

export interface MachineBudget {
  readonly bytes: number;
  /** Where the number comes from, in words for the log. */
  readonly source: string;
}

/**
 * `configuredBytes`: CASK_MEMORY. Without it, the budget is the limit of the container, or else the machine's memory.
 */
export function machineBudget(configuredBytes: number | undefined, read?: ReadText): MachineBudget {
  if (configuredBytes !== undefined) return { bytes: configuredBytes, source: "CASK_MEMORY" };
  let lowest = { bytes: totalmem(), source: "the machine's memory" };
  for (const { limitBytes, path } of cgroupLimits(read)) {
    if (limitBytes < lowest.bytes) lowest = { bytes: limitBytes, source: `the cgroup limit in ${path}` };
  }
  return lowest;
}

export interface MachineNodes {
  readonly nodeCount: number;
  /** So many of the first nodes take the connections of clients. */
  readonly servingCount: number;
}

/** Divides a machine's budget among the nodes of a supervisor. */
export function nodeBudgets(machineBytes: number, { nodeCount, servingCount }: MachineNodes): number[] {
  const weights = Array.from({ length: nodeCount }, (_, index) => (index < servingCount ? SERVING_WEIGHT : 1));
  const totalWeight = weights.reduce((sum, weight) => sum + weight, 0);
  const dividedBytes = Math.max(0, machineBytes - PROGRAM_BYTES - SUPERVISOR_BYTES);
  return weights.map((weight) => PROGRAM_BYTES + Math.floor((dividedBytes * weight) / totalWeight));
}

/** Returns how many of the wanted nodes have enough memory to take the connections of clients. That is at least one. */
export function affordableServingCount(machineBytes: number, wanted: MachineNodes): number {
  const { nodeCount } = wanted;
  for (let servingCount = Math.min(nodeCount, wanted.servingCount); servingCount > 1; servingCount--) {
    const [servingBytes = 0] = nodeBudgets(machineBytes, { nodeCount, servingCount });
    if (servingBytes >= SERVING_AMONG_OTHERS_BYTES) return servingCount;
  }
  return 1;
}

/** The least budget of a node with so many replicas. One of several drives may have no clients of its own. */
export function neededBytes(replicaCount: number, isOneOfSeveralDrives: boolean): number {
  return (isOneOfSeveralDrives ? SMALLEST_BYTES : BUSY_BYTES) + replicaCount * INDEX_ENTRY_BYTES;
}
