import type { Random } from "../../../../src/core/random.ts";
import type { NodeRun } from "../node-run.ts";
import type { SimCluster } from "../sim-cluster.ts";
import type { NameClients } from "./clients.ts";
import { Change } from "./history.ts";
import { BUCKET, bodyOf, completeFile, etagOfParts } from "./requests.ts";

/** The longest time between the last part and its completion. */
const LONG_MS = 25_000;

const OPEN_MAX_COUNT = 6;

interface Upload {
  readonly id: string;
  readonly name: string;
  readonly parts: readonly Buffer[];
  expected: string | undefined;
  /** Made by the first request that completes the upload with this condition. */
  change: Change | null;
  /** When a client first tried to complete it. */
  triedMs: number;
  isBusy: boolean;
}

/** Clients that upload files in parts, which can take long, and complete them until that succeeds. */
export class UploadClients {
  private readonly cluster: SimCluster;
  private readonly random: Random;
  private readonly clients: NameClients;
  private readonly open = new Set<Upload>();
  private begun = 0;

  constructor(cluster: SimCluster, random: Random, clients: NameClients) {
    this.cluster = cluster;
    this.random = random;
    this.clients = clients;
  }

  /** Begins an upload, or continues one. */
  act(): void {
    const run = this.clients.sdk.anyNode();
    if (!run) return;
    const waiting = [...this.open].filter(({ isBusy }) => !isBusy);
    const upload = waiting[Math.floor(this.random.next() * waiting.length)];
    if (upload) void this.complete(run, upload);
    else if (this.open.size < OPEN_MAX_COUNT) void this.begin(run);
  }

  private async begin(run: NodeRun): Promise<void> {
    const { sdk } = this.clients;
    // Nobody else uses the first kind of name, so its uploads can always be completed.
    const name = this.random.next() < 0.4 ? `upload ${this.begun++}` : this.clients.anyName();
    const file = { bucket: BUCKET, name, type: null, headers: {}, metadata: {} };
    const begun = await sdk.request(run, { what: `upload begin ${name}`, send: (to) => to.multipart.begin(file) });
    if (begun.kind !== "done") return;
    const id = begun.value;
    const parts = Array.from({ length: 1 }, () => this.clients.newBytes());
    for (const [i, bytes] of parts.entries()) {
      const send = (to: NodeRun) => to.multipart.putPart({ id, number: i + 1 }, bodyOf(bytes));
      const stored = await sdk.request(begun.run, { what: `upload part ${i + 1} of ${name}`, send });
      if (stored.kind === "refused") this.cluster.oracle.breach(`a part of the upload ${name} got ${stored.code}`);
      if (stored.kind !== "done") return;
    }
    const expected = this.clients.condition(name, "absent");
    const upload: Upload = { id, name, parts, expected, change: null, triedMs: Infinity, isBusy: true };
    this.open.add(upload);
    await sdk.wait(this.random.next() ** 2 * LONG_MS);
    upload.isBusy = false;
  }

  private async complete(run: NodeRun, upload: Upload): Promise<boolean> {
    const { clients, cluster } = this;
    const { name, parts, expected } = upload;
    const history = clients.historyOf(name);
    const etag = etagOfParts(parts);
    clients.contents.set(etag, Buffer.concat(parts));
    upload.isBusy = true;
    upload.triedMs = Math.min(upload.triedMs, cluster.time.nowMs);
    upload.change ??= history.add(new Change(etag, cluster.time.nowMs));
    const { change } = upload;
    const what = `upload complete ${name} ${etag.slice(0, 6)}${expected === undefined ? "" : ` if ${expected.slice(0, 7)}`}`;
    const send = (to: NodeRun) => completeFile(to, upload);
    const reply = await clients.sdk.request(run, { what, send, change, isForwarded: expected !== undefined });
    upload.isBusy = false;
    if (reply.kind === "unknown") return false;
    this.open.delete(upload);
    clients.judgeCondition(name, { change, expected, reply, what });
    // An earlier try may have made the file, which another change has replaced, or one that was dated ahead.
    const isOvertaken = change.tries > 1 && history.wasDatedAhead(upload.triedMs);
    const isOwn = !isOvertaken && !history.hasOthersSince(upload.triedMs, change);
    if (reply.kind === "refused" && reply.code !== "PreconditionFailed" && isOwn) {
      cluster.oracle.breach(`${what} got ${reply.code}, though it was never completed or aborted`);
    }
    if (reply.kind === "refused" && isOwn && expected === "absent" && !history.wasTriedBefore(change)) {
      cluster.oracle.breach(`${what} got ${reply.code}, though only this upload uses the name`);
    }
    if (reply.kind === "done" && this.random.next() < 0.3) await this.completeAgain(reply.run, upload);
    if (reply.kind === "refused" && reply.code === "PreconditionFailed" && this.random.next() < 0.5) {
      // Only the condition was refused. The upload is still there.
      Object.assign(upload, { expected: undefined, change: null });
      this.open.add(upload);
    }
    return true;
  }

  /** The response of a success may be lost, so clients repeat also that. */
  private async completeAgain(run: NodeRun, upload: Upload): Promise<void> {
    const { clients, cluster } = this;
    const change = upload.change as Change;
    const what = `upload again ${upload.name}`;
    const reply = await clients.sdk.once(run, { what, send: (to) => completeFile(to, upload) });
    if (reply.kind !== "refused" || clients.historyOf(upload.name).hasOthersSince(change.begunMs, change)) return;
    cluster.oracle.breach(`${what} got ${reply.code}, though it had succeeded`);
  }

  /** Completes all uploads whose completion has failed. Returns the names of those that still fail. */
  async completeAll(): Promise<string[]> {
    const left: string[] = [];
    for (const upload of [...this.open]) {
      const run = this.clients.sdk.anyNode();
      if (!run || upload.isBusy || !(await this.complete(run, upload))) left.push(upload.name);
    }
    return left;
  }
}
