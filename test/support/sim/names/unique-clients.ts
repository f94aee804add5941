import type { Random } from "../../../../src/core/random.ts";
import type { NodeRun } from "../node-run.ts";
import type { SimCluster } from "../sim-cluster.ts";
import { Change } from "./history.ts";
import type { RepeatingClients } from "./repeats.ts";
import { bodyOf, bytesOf, etagOfBytes } from "./requests.ts";

const FILES_MAX_COUNT = 25;

/** Clients send a file again only while its deletion is remembered (CASK_FILES_KEEP). */
const AGAIN_MAX_MS = 10_000;

interface UniqueFile {
  readonly name: string;
  readonly bytes: Buffer;
  readonly deletions: Change[];
}

/**
 * Clients of Cockatiel's API. Their names are used once, so a deletion wins against everything else,
 * also against the same file that another client sends again at the same time.
 */
export class UniqueClients {
  private readonly cluster: SimCluster;
  private readonly random: Random;
  private readonly sdk: RepeatingClients;
  private readonly files: UniqueFile[] = [];
  private made = 0;

  constructor(cluster: SimCluster, random: Random, sdk: RepeatingClients) {
    this.cluster = cluster;
    this.random = random;
    this.sdk = sdk;
  }

  act(): void {
    const run = this.sdk.anyNode();
    const recent = this.files.slice(-6);
    const file = recent[Math.floor(this.random.next() * recent.length)];
    const what = this.random.next();
    if (!run) return;
    if (!file || (what < 0.2 && this.files.length < FILES_MAX_COUNT)) void this.put(run);
    else if (what < 0.4) void this.putAgain(run, file);
    else if (what < 0.6) void this.remove(run, file);
    else void this.get(run, file);
  }

  private async put(run: NodeRun): Promise<void> {
    const bytes = Buffer.from(`unique ${this.made++} ${this.random.next()}`);
    const send = (to: NodeRun) =>
      to.uniqueObjects.put("photo.jpg", undefined, bodyOf(bytes), new AbortController().signal);
    const reply = await this.sdk.request(run, { what: "unique put", send });
    if (reply.kind === "done") {
      this.files.push({ name: reply.value.version.name, bytes, deletions: [] });
    }
  }

  /** As a client does that did not receive the response, or copies files from elsewhere. */
  private async putAgain(run: NodeRun, { name, bytes, deletions }: UniqueFile): Promise<void> {
    const firstMs = deletions[0]?.begunMs ?? Number.POSITIVE_INFINITY;
    if (this.cluster.time.nowMs - firstMs > AGAIN_MAX_MS) return;
    const send = (to: NodeRun) =>
      to.uniqueObjects.put(name, etagOfBytes(bytes), bodyOf(bytes), new AbortController().signal);
    const reply = await this.sdk.once(run, { what: `unique again ${name.slice(-12)}`, send });
    if (reply.kind !== "refused" || (reply.code === "NAME_DELETED" && deletions.length > 0)) return;
    this.cluster.oracle.breach(`${run.uuid} refused ${name} with ${reply.code}`);
  }

  private async remove(run: NodeRun, file: UniqueFile): Promise<void> {
    const { name, deletions } = file;
    const wasDeleted = deletions.length > 0;
    const change = new Change(null, this.cluster.time.nowMs);
    deletions.push(change);
    const what = `unique delete ${name.slice(-12)}`;
    const reply = await this.sdk.request(run, { what, send: (to) => to.uniqueObjects.remove(name), change });
    if (reply.kind !== "refused") return;
    // 404 says that no node has the file, so it is as good as a success.
    change.acknowledgedMs = this.cluster.time.nowMs;
    if (!wasDeleted && deletions.length === 1 && change.tries === 1) {
      this.cluster.oracle.breach(`${run.uuid} answered ${reply.code} to the first deletion of ${name}`);
    }
  }

  /** Returns false if the answer was "unknown". */
  private async get(run: NodeRun, { name, bytes, deletions }: UniqueFile): Promise<boolean> {
    const { cluster } = this;
    const begunMs = cluster.time.nowMs;
    const knewAll = cluster.knowsAll(run);
    const send = async (to: NodeRun) => bytesOf(to, await to.uniqueObjects.find(name));
    const reply = await this.sdk.once(run, { what: `unique get ${name.slice(-12)}`, send });
    if (reply.kind === "unknown") return false;
    if (reply.kind === "refused") {
      if (deletions.length === 0 && knewAll) cluster.oracle.breach(`${run.uuid} answered 404 for ${name}`);
      return true;
    }
    if (!reply.value.equals(bytes)) cluster.oracle.breach(`${run.uuid} returned wrong bytes for ${name}`);
    const isDeleted = deletions.some(({ acknowledgedMs }) => acknowledgedMs < begunMs);
    if (isDeleted && cluster.isInOrder()) cluster.oracle.breach(`${run.uuid} shows ${name}, which was deleted`);
    return true;
  }

  /** Returns what nodes can't say. */
  async uncertain(): Promise<string[]> {
    const looks = this.cluster
      .running()
      .flatMap((run) =>
        this.files.map(async (file) => ((await this.get(run, file)) ? [] : [`${run.uuid} does not know ${file.name}`])),
      );
    return (await Promise.all(looks)).flat();
  }
}
