import { buffer } from "node:stream/consumers";
import { LineAndBytes } from "../../../../src/api/http/transfer/line-and-bytes.ts";
import { clusterState, noteState, restoreLine } from "../../../../src/api/main/operators/backup.ts";
import { listingLines } from "../../../../src/api/main/operators/backup-lines.ts";
import { pathTo } from "../../../../src/api/schemas/routes.ts";
import type { OperatorContext } from "../../../../src/api/serving/context.ts";
import { type BackupOptions, backUp } from "../../../../src/cli/backup/back-up.ts";
import { CHORE_WAIT_MS } from "../../../../src/cli/backup/continuous/chore.ts";
import { Rounds } from "../../../../src/cli/backup/continuous/rounds.ts";
import { type RestoreOptions, restore } from "../../../../src/cli/backup/restore.ts";
import { TargetFull } from "../../../../src/cli/backup/targets/full-target.ts";
import type { Target } from "../../../../src/cli/backup/targets/target.ts";
import type { Cask } from "../../../../src/client/cask-on-node.ts";
import { readBackupSetting } from "../../../../src/config/backup-setting.ts";
import { CaskError, hasCode, messageOf } from "../../../../src/core/errors.ts";
import type { Key } from "../../../../src/core/key.ts";
import { endsWithFooter, readFooter } from "../../../../src/dht/replica/footer.ts";
import { bytesOf } from "../../../../src/dht/replica/opened.ts";
import { streamOf } from "../../fakes/stub.ts";
import { bodyOf } from "../names/requests.ts";
import type { Host } from "../sim-cluster.ts";
import type { Node, Site } from "./site.ts";

/** The production code of a runner or of `cask backup`, connected to a simulated node without sockets. */
export class BackupProcess {
  readonly host: Host;
  readonly rounds: Rounds;
  readonly target: Target;
  /** The requests to the target, such as "put locks/a.json". */
  readonly requests: string[] = [];
  /** The saved blobs that this process has reported as missing in the cluster. */
  readonly missingBlobs: Key[] = [];
  /** Called at the points between two steps, such as "before put changes". It may throw an error of the target. */
  onPoint: (point: string) => Promise<void> = async () => undefined;
  /** Whether the node can't read the data of objects and blobs. */
  isDataUnreadable = false;
  isTargetFull = false;
  /** A killed process sends nothing more, so its locks stay. */
  isKilled = false;
  /** Ends the wait of a round for the chore that it has started. Undefined while no round waits. */
  private stopWaiting: (() => void) | undefined;
  private resumeChore: (() => void) | undefined;
  private readonly site: Site;
  private readonly cask: Cask;

  constructor(site: Site, host: Host, target: Target, options = "keep=1d,1w") {
    this.site = site;
    this.host = host;
    this.target = this.watched(target);
    const send = this.send.bind(this);
    const json = async (...args: Parameters<typeof send>) => (await send(...args))?.json();
    this.cask = {
      requests: { send, json, clock: site.clock },
    } as unknown as Cask;
    const timer = (ms: number, then: () => void) => {
      if (ms !== CHORE_WAIT_MS) return () => undefined;
      this.stopWaiting = then;
      return () => {
        this.stopWaiting = undefined;
      };
    };
    // Unlike the site's time, a monotonic clock never goes back.
    let latestMs = 0;
    const nowMs = () => {
      latestMs = Math.max(latestMs, site.nowMs);
      return latestMs;
    };
    this.rounds = new Rounds({
      cask: this.cask,
      setting: readBackupSetting(`/backup ${options} rate=1000000`),
      openTarget: () => this.target,
      clock: { ...site.clock, nowMs, timer },
      signal: new AbortController().signal,
      onNote: (text) => site.cluster.say(`== ${host.uuid}: ${text}`),
    });
  }

  /** Whether the present point belongs to a chore, and no other one is delayed. */
  get canDelayChore(): boolean {
    return this.stopWaiting !== undefined && !this.resumeChore;
  }

  /** Keeps a chore at its present point until `finishChore`, as a slow target would. Its round goes on without it. */
  delayChore(): Promise<void> {
    this.stopWaiting?.();
    return new Promise((resolve) => {
      this.resumeChore = resolve;
    });
  }

  async finishChore(): Promise<void> {
    this.resumeChore?.();
    await this.rounds.choresEnded();
    this.resumeChore = undefined;
  }

  /** Does what `cask backup` does. */
  backUp(more: Partial<BackupOptions> = {}) {
    const { cask, target, site } = this;
    return backUp({ cask, target, clock: site.clock, bytesPerSecond: 1e12, onProblem: () => undefined, ...more });
  }

  /** Does what `cask restore` does. */
  restore(more: Partial<RestoreOptions> = {}) {
    const { cask, target, site } = this;
    return restore({ cask, target, clock: site.clock, bytesPerSecond: 1e12, onProblem: () => undefined, ...more });
  }

  private async send(
    path: string,
    request?: { body?: () => Blob | AsyncIterable<Uint8Array> },
  ): Promise<Response | null> {
    const { pathname, searchParams } = new URL(path, "http://node");
    const query = Object.fromEntries(searchParams);
    const sent = request?.body?.();
    const body = sent && (sent instanceof Blob ? Buffer.from(await sent.text()) : await buffer(sent));
    if ("versions" in query) await this.onPoint("before listing");
    if (body && pathname === "/backup/") await this.onPoint("before restoring");
    if (this.isKilled) throw new CaskError("FORBIDDEN", "killed");
    return this.site.ask(this.host, async (node) => {
      const more = {
        backend: { store: node.store },
        encryptedBackup: () => undefined,
        backupHold: { canBegin: () => false },
        journal: node.blobs.journal,
        lostBlobs: { noteWitnessed: async () => undefined },
      };
      const context = { ...node, ...more } as unknown as OperatorContext;
      if (pathname === pathTo("blobs-missing")) {
        const keys: Key[] = JSON.parse(String(body)).keys;
        this.missingBlobs.push(...keys);
        return Response.json({ given_up: keys.filter((key) => this.site.collected.has(key)) });
      }
      if (body && pathname === "/backup/") {
        await restoreLine(context, new LineAndBytes(streamOf(body)), new AbortController().signal);
        return new Response();
      }
      if (body && pathname.startsWith("/backup/")) return node.blobs.put.put(bodyOf(body)).then(() => new Response());
      if (pathname.startsWith("/backup/sha1") && !("size" in query))
        return this.blob(node, pathname.split("/")[2] as Key);
      if (body) return Response.json(await noteState(context, JSON.parse(String(body)), query));
      if (pathname === "/backup-state/") return Response.json(await clusterState(context, query));
      if ("size" in query) return this.content(node, pathname.split("/")[2] as Key, Number(query["size"]));
      const lines = pathname === "/backup/" ? await listing(context, query) : [];
      return new Response([...lines, { done: true }].map((line) => `${JSON.stringify(line)}\n`).join(""));
    });
  }

  private async content(node: Node, key: Key, sizeBytes: number): Promise<Response | null> {
    const blob = this.isDataUnreadable ? null : await read(node, key);
    if (!blob) return null;
    const headers = { "x-content-sha1": readFooter(blob)?.sha1 ?? "" };
    return new Response(Buffer.from(blob.subarray(0, sizeBytes)), { headers });
  }

  private async blob(node: Node, key: Key): Promise<Response | null> {
    const blob = await read(node, key);
    if (!blob || endsWithFooter(blob)) return null;
    if (this.isDataUnreadable) throw new CaskError("DONT_KNOW", "no replica is readable");
    return new Response(Buffer.from(blob));
  }

  private watched(target: Target): Target {
    const begin = (method: string, path: string) => {
      if (this.isKilled) throw new CaskError("STORAGE_FAILED", "killed");
      this.requests.push(`${method} ${path}`);
      return target;
    };
    const point = (name: string, path: string) => this.onPoint(`${name} ${path.split("/")[0]}`);
    return {
      name: target.name,
      get: async (path) => begin("get", path).get(path),
      exists: async (path) => begin("exists", path).exists(path),
      delete: async (path) => begin("delete", path).delete(path),
      async *list(folder) {
        const paths = begin("list", folder).list(folder);
        await point("after list", folder);
        yield* paths;
      },
      put: async (path, chunks) => {
        if (path.startsWith("contents/")) {
          if (this.isTargetFull) throw new TargetFull("the target is full");
          return begin("put", path).put(path, chunks); // concurrent, so a point here could not be replayed
        }
        await point("before put", path);
        await begin("put", path).put(path, chunks);
        await point("after put", path);
      },
    };
  }
}

async function listing(context: OperatorContext, query: Record<string, string>): Promise<object[]> {
  const lines: object[] = [];
  try {
    for await (const line of await listingLines(context, query, new AbortController().signal))
      if (line) lines.push(line);
  } catch (error) {
    if (!("blobs" in query && hasCode(error, "DONT_KNOW"))) throw error;
    lines.push({ error: messageOf(error) });
  }
  return lines;
}

async function read(node: Node, key: Key) {
  try {
    return await bytesOf(await node.blobs.get.open(key));
  } catch (error) {
    if (hasCode(error, "NOT_FOUND") || hasCode(error, "DELETED")) return null;
    throw error;
  }
}
