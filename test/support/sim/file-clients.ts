import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import type { Random } from "../../../src/core/random.ts";
import type { Blobs } from "../../../src/dht/node/blobs.ts";
import { type Footer, readFooter } from "../../../src/dht/replica/footer.ts";
import { SYSTEM_BUCKET } from "../../../src/model/metadata/object-version.ts";
import type { NodeRun } from "./node-run.ts";
import type { KnownBlob } from "./oracle.ts";
import type { SimCluster } from "./sim-cluster.ts";

const BUCKET = "files";
/** After its start, a node tells all others what it knows within this time. */
const TELL_MS = 5_000;
/** As docs/recovery.md promises, one process leaves the bytes of at most so many uploads without a row. */
const LEFT_MAX_COUNT = 32;
const NAMES = ["a", "b", "c/1", "c/2", "d", "e"];

/** A change of a name by a client. `after`: what the name shows then; null after a deletion. */
interface Change {
  readonly after: Buffer | null;
  readonly begun: number;
  /** Infinity unless it is acknowledged: it may take effect at any later time. */
  ended: number;
  /** When the request ended, with or without success. */
  settled: number;
}

/** The blob of a named file. */
interface FileBlob {
  readonly blob: KnownBlob;
  readonly versionId: string;
  /** Whether it was stored as a part of an upload. Then its file decides about its deletion. */
  readonly isPart: boolean;
}

/**
 * Clients that write, read and delete named files, and know which answers are correct. A change
 * that was acknowledged hides all that ended before it began.
 */
export class FileClients {
  readonly blobs = new Map<Key, FileBlob>();
  private readonly cluster: SimCluster;
  private readonly random: Random;
  private readonly changes = new Map<string, Change[]>(NAMES.map((name) => [name, []]));
  private readonly nameOf = new Map<KnownBlob, string>();
  private readonly uploads = new Map<string, { readonly run: NodeRun; isAnswered: boolean }>();
  private made = 0;

  constructor(cluster: SimCluster) {
    this.cluster = cluster;
    this.random = cluster.stream("file clients");
  }

  /** One random request to a random node. */
  act(): void {
    const runs = this.cluster.running();
    const run = runs[Math.floor(this.random.next() * runs.length)];
    const name = NAMES[Math.floor(this.random.next() * NAMES.length)] as string;
    const what = this.random.next();
    if (!run) return;
    if (what < 0.4) void this.put(run, name);
    else if (what < 0.55) void this.remove(run, name);
    else void this.get(run, name);
  }

  /** Wraps the part of a node that stores blobs, to learn the bytes of those with a footer. */
  watch(receive: Blobs["put"]["receive"]): Blobs["put"]["receive"] {
    return async (upload, encode) => {
      if (!("chunks" in upload)) return receive(upload, encode);
      const parts: Uint8Array[] = [];
      const watched = (body: typeof upload) => ({ ...body, chunks: collecting(body.chunks, parts) });
      const received = await (encode
        ? receive(upload, (maxBytes) => watched(encode(maxBytes) as typeof upload))
        : receive(watched(upload)));
      const seal = (footer?: Uint8Array) => {
        if (footer) this.uploaded(Buffer.concat([...parts, footer]));
        return received.seal(footer);
      };
      return { ...received, seal };
    };
  }

  private uploaded(bytes: Buffer): void {
    const blob = this.cluster.oracle.uploaded(keyOfBytes(bytes), bytes);
    const footer = readFooter(bytes) as Footer;
    this.blobs.set(blob.key, { blob, versionId: footer.id, isPart: footer.bucket === SYSTEM_BUCKET });
    this.nameOf.set(blob, footer.name);
  }

  private async put(run: NodeRun, name: string): Promise<void> {
    const bytes = Buffer.alloc(Math.floor(this.random.next() ** 3 * 5_000) + 10, `file ${++this.made} `);
    const change = this.begin(name, bytes);
    const upload = { run, isAnswered: false };
    const onBegin = (id: string) => void this.uploads.set(id, upload);
    const file = { bucket: BUCKET, name, onBegin, type: null, headers: {}, metadata: {}, expiresMs: null };
    const body = { sizeBytes: bytes.length, expected: undefined, complete: async () => undefined };
    await this.attempt(run, `file put ${name} "${bytes.toString("latin1", 0, 8)}"`, async () => {
      const { version } = await run.objects.put(file, { ...body, chunks: once(bytes) });
      this.acknowledged(change, run);
      const [part] = version.details.parts;
      const blob = part && this.blobs.get(part.key)?.blob;
      if (!blob || change.ended >= change.settled || !this.isLast(name, change)) return;
      // Faults may have destroyed every replica before the response.
      if (this.cluster.oracle.mayBeThere(blob)) blob.acknowledged = 1;
    });
    upload.isAnswered = run.isAlive();
    change.settled = this.cluster.oracle.moment();
  }

  private async remove(run: NodeRun, name: string): Promise<void> {
    const change = this.begin(name, null);
    await this.attempt(run, `file delete ${name}`, async () => {
      await run.objects.remove(BUCKET, name);
      this.acknowledged(change, run);
    });
    change.settled = this.cluster.oracle.moment();
  }

  private begin(name: string, after: Buffer | null): Change {
    const never = Number.POSITIVE_INFINITY;
    const change = { after, begun: this.cluster.oracle.moment(), ended: never, settled: never };
    this.changes.get(name)?.push(change);
    // The versions before it may be gone from now on.
    for (const { blob } of this.blobs.values()) if (this.nameOf.get(blob) === name) blob.acknowledged = 0;
    return change;
  }

  /**
   * A node that was started with a quorum of 1 by mistake needs no other node, so later changes may
   * not know this one. The same holds for a node that does not know all members (decision 054).
   * Then the time decides, which fails if the clock is wrong. It also fails if only one side of a
   * partition knows the versions of a node whose clock is ahead.
   */
  private acknowledged(change: Change, run: NodeRun): void {
    const { cluster } = this;
    const isOrdered = cluster.isConnected() || !run.knowsFutureVersions();
    const isKnown = run.settings.writeQuorum > 1 && cluster.knowsAll(run);
    if (isKnown && cluster.hasRightClock(run) && isOrdered) change.ended = cluster.oracle.moment();
  }

  /** Whether no other change of the name can have replaced or deleted what this one wrote. */
  private isLast(name: string, change: Change): boolean {
    return (this.changes.get(name) as Change[]).every((other) => other === change || other.settled < change.begun);
  }

  /** Clients that waited for this node ask it at once. */
  getAll(run: NodeRun): void {
    if (run.ready) for (const name of NAMES) void this.get(run, name);
  }

  /**
   * Returns whether the file was read, is certainly absent, or was lost without having been
   * acknowledged.
   */
  async get(run: NodeRun, name: string): Promise<boolean> {
    const begun = this.cluster.oracle.moment();
    const knowsAll = this.cluster.knowsAll(run);
    let known = false;
    await this.attempt(run, `file get ${name}`, async () => {
      let found: Buffer | null = null;
      try {
        found = await contentOf(run, name);
      } catch (error) {
        known = this.isLost(run, name);
        if (!(error instanceof CaskError) || error.code !== "NOT_FOUND") throw error;
      }
      known = true;
      this.judge(run, name, { found, begun, knowsAll });
    });
    return known;
  }

  /**
   * Whether faults may have destroyed all replicas of the version that the name shows: it was never
   * acknowledged, or a later change was tried.
   */
  private isLost(run: NodeRun, name: string): boolean {
    const [part] = run.shownVersion(BUCKET, name)?.details.parts ?? [];
    return part !== undefined && this.blobs.get(part.key)?.blob.acknowledged === 0;
  }

  /** Returns the change that wrote what a node shows. */
  private shownChange(run: NodeRun, name: string): Change | undefined {
    const [part] = run.shownVersion(BUCKET, name)?.details.parts ?? [];
    const bytes = part && this.blobs.get(part.key)?.blob.bytes;
    return this.changes.get(name)?.find(({ after }) => after && bytes?.subarray(0, after.length).equals(after));
  }

  private judge(
    run: NodeRun,
    name: string,
    { found, begun, knowsAll }: { found: Buffer | null; begun: number; knowsAll: boolean },
  ): void {
    const isFound = (after: Buffer | null) => (after === null ? found === null : found !== null && after.equals(found));
    const possible = this.possible(name, begun);
    if (possible.some(isFound)) return;
    // It shows an older version until it reaches a node that knows a newer one.
    const mayBeOld = !knowsAll || !this.cluster.isConnected() || this.isUnknown(name, possible);
    const wasShown = (this.changes.get(name) as Change[]).some(({ after }) => isFound(after));
    if (found === null ? !knowsAll : mayBeOld && wasShown) return;
    const shown = found === null ? "nothing" : `"${found.toString("latin1", 0, 8)}"`;
    this.cluster.oracle.breach(`${run.uuid} shows ${shown} for the file ${name}`);
  }

  /** Whether all nodes that know one of these versions are down, or were until a moment ago. */
  private isUnknown(name: string, versions: ReadonlyArray<Buffer | null>): boolean {
    const sinceMs = this.cluster.time.nowMs - TELL_MS;
    const runs = this.cluster.running().filter(({ clock }) => clock.startedMs < sinceMs);
    if (runs.length === this.cluster.hosts.filter(({ retired }) => !retired).length) return false;
    return runs.every((run) => !versions.includes(this.shownChange(run, name)?.after ?? null));
  }

  /** What a request that begins now may find: any change that no acknowledged one has followed. */
  private possible(name: string, begun: number): Array<Buffer | null> {
    const changes = this.changes.get(name) as Change[];
    const past = changes.filter((change) => change.ended < begun);
    const isHidden = ({ ended }: Pick<Change, "ended">) => past.some((later) => later.begun > ended);
    const left = changes.filter((change) => !isHidden(change)).map(({ after }) => after);
    return past.length > 0 ? left : [...left, null];
  }

  private async attempt(run: NodeRun, what: string, work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.cluster.count(`${what.split(" ", 2).join(" ")} answered`);
      this.cluster.say(`${what} at ${run.uuid}: done`);
    } catch (error) {
      if (!(error instanceof CaskError)) throw error;
      this.cluster.count(`${what.split(" ", 2).join(" ")} ${error.code}`);
      this.cluster.say(`${what} at ${run.uuid}: ${error.code} ${error.message}`);
    }
  }

  /** Returns what is wrong when all nodes run and nothing happens any more. */
  problems(): string[] {
    const runs = this.cluster.running();
    const lists = runs.map((run) => JSON.stringify(run.shownFiles(BUCKET)));
    if (new Set(lists).size > 1) return [`the nodes list different files: ${lists.join(" ")}`];
    const [run] = runs;
    if (!run) return [];
    // With the disk of its node, a version may have been lost before others knew it.
    const mayLack = this.cluster.hosts.some(({ wasReplaced, restoredAtMs }) => wasReplaced || restoredAtMs > 0);
    const blamed: NodeRun[] = [];
    return [...this.blobs.values()].flatMap(({ blob, versionId }) => {
      const state = run.stateOf(versionId);
      // An upload that a crash interrupted is abandoned after a day.
      if (state === "live" || state === "open" || (state === undefined && mayLack)) return [];
      const holders = this.cluster.oracle.knownReplicas(blob);
      const at = state === undefined && holders.length > 0 && this.interruptedAt(versionId);
      if (at && blamed.filter((each) => each === at).length < LEFT_MAX_COUNT) {
        blamed.push(at);
        return [];
      }
      return holders.length === 0
        ? []
        : [`the file ${blob.key.slice(5, 13)} (${state ?? "no version"}) is still on ${holders.join(" ")}`];
    });
  }

  /** Returns the process of an upload, if its death or its disk kept it from ever writing the row. */
  private interruptedAt(id: string): NodeRun | false {
    const upload = this.uploads.get(id);
    if (!upload) return false;
    const row = upload.run.rows.get(id);
    return (row === "tried" || (!row && !upload.isAnswered && !upload.run.isAlive())) && upload.run;
  }

  /** Every node shows every name as it must be. */
  async lastReads(): Promise<void> {
    for (const run of this.cluster.running()) {
      for (const name of NAMES) {
        let ok: boolean | undefined;
        void this.get(run, name).then((known) => {
          ok = known;
        });
        for (let i = 0; i < 20 && ok === undefined; i++) await this.cluster.pass(100);
        if (!ok) this.cluster.oracle.breach(`${run.uuid} cannot say what the file ${name} is, after all faults`);
      }
    }
  }
}

async function contentOf(run: NodeRun, name: string): Promise<Buffer> {
  const version = await run.objects.find(BUCKET, name);
  const opened = await run.objects.content(version).open(new AbortController().signal);
  const parts: Uint8Array[] = [];
  if (opened.kind === "whole") parts.push(opened.bytes);
  else for await (const chunk of opened.chunks) parts.push(Buffer.from(chunk));
  return Buffer.concat(parts);
}

async function* once(bytes: Buffer): AsyncGenerator<Uint8Array> {
  yield bytes;
}

async function* collecting(chunks: AsyncIterable<Uint8Array>, into: Uint8Array[]): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    into.push(Buffer.from(chunk));
    yield chunk;
  }
}
