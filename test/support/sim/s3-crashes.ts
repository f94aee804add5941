import { SystemClock } from "../../../src/core/async/clock.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import type { Backend } from "../../../src/dht/storage/backend.ts";
import type { FileSystem } from "../../../src/dht/storage/fs/file-system.ts";
import { S3Layout } from "../../../src/dht/storage/s3/layout.ts";
import { S3Backend } from "../../../src/dht/storage/s3/s3.ts";
import { S3_PART_BYTES } from "../../../src/dht/storage/s3/upload.ts";
import type { SeededRandom } from "../fakes/seeded-random.ts";
import { type FakeObject, type FakeRequest, FakeS3, type Fault } from "../s3/fake-s3.ts";
import { BUCKET, placeOn } from "../s3/s3-server.ts";
import type { CrashedStorage, Life } from "./crashes.ts";
import type { SimDisk } from "./sim-disk.ts";
import type { SimProcess } from "./sim-process.ts";
import { SIM_ROOT } from "./sim-root.ts";

const PREFIX = "n";
const LAYOUT = new S3Layout(PREFIX);
const BLOBS_COUNT = 8;
/**
 * Pending deletes of a killed process take effect within this time, for which the next process
 * waits.
 */
const LATE_MS = 300;
const SETTLE_MS = 600;

const both = (...requests: readonly string[]) =>
  requests.flatMap((request) => [`before ${request}`, `after ${request}`]);
const STEPS_OF_PARTS = both("begin parts", "PUT part", "POST parts");
const STEPS = [
  ...both("list", "list parts", "GET owner", "PUT owner", "GET blob", "HEAD blob", "PUT blob", "DELETE blob"),
  ...both("PUT quarantine", "HEAD quarantine"),
  ...["open deleting", "sync deleting", "unlink deleting"],
  ...["write s3-claim.json.new", "sync s3-claim.json.new", "rename s3-claim.json.new"],
];

export interface S3CrashOptions {
  /** The steps in which processes end. Default: all. */
  readonly steps?: readonly string[];
  readonly through?: (files: FileSystem) => FileSystem;
  /** Shortens the wait for deletes of earlier processes, which is a defect. */
  readonly settleMs?: number;
}

/**
 * The S3 backend on a server that survives its processes. Each request has two steps: the process
 * can end before the server has executed it, or after that and before the response. The state
 * folder is on the simulated disk.
 */
export class CrashedS3 implements CrashedStorage {
  readonly deletesMayBeLate = true;
  private readonly server: FakeS3;
  private readonly options: S3CrashOptions;
  private hasLarge = false;
  private readonly lives = new Map<string, Life>();
  /** Deletes of blobs that have not taken effect yet. */
  private readonly late = new Set<{ readonly name: string }>();

  private constructor(server: FakeS3, options: S3CrashOptions) {
    this.server = server;
    this.options = options;
    server.fault = (request) => this.verdict(request);
  }

  static async start(options: S3CrashOptions = {}): Promise<CrashedS3> {
    return new CrashedS3(await FakeS3.start(BUCKET), options);
  }

  stop(): Promise<void> {
    return this.server.stop();
  }

  /** Some runs have a blob that is uploaded in parts, which takes long. */
  blobSizes(random: SeededRandom): number[] {
    this.hasLarge = this.options.steps === undefined && random.next() < STEPS_OF_PARTS.length / STEPS.length;
    if (this.hasLarge) return [100, 5_000, S3_PART_BYTES + 5_000];
    // With one kind of step there are few blobs, so that the next process uses the same ones.
    const length = this.options.steps ? 3 : BLOBS_COUNT;
    return Array.from({ length }, () => 1 + Math.floor(random.next() ** 3 * 9_000));
  }

  aim(random: SeededRandom): { step: string; time: number } {
    const { steps = this.hasLarge ? STEPS_OF_PARTS : STEPS } = this.options;
    const step = steps[Math.floor(random.next() * steps.length)] as string;
    return { step, time: step.includes("owner") || step.includes("claim") ? 1 : 1 + Math.floor(random.next() * 5) };
  }

  /** Files that record pending deletes and the lease. */
  isStep(path: string): boolean {
    return path.includes("/deleting") || path.includes("s3-claim");
  }

  open(disk: SimDisk, life: Life): Promise<Backend> {
    const { random, process = disk.start() } = life;
    const accessKeyId = `life-${this.lives.size}`;
    this.lives.set(accessKeyId, { ...life, process });
    const { settleMs = SETTLE_MS, through = (files: FileSystem) => files } = this.options;
    const { files, takeLock } = process;
    return S3Backend.open({
      place: placeOn(this.server.url, PREFIX, { credentials: { accessKeyId, secretAccessKey: "a-secret-key" } }),
      uuid: "node-a",
      stateDir: SIM_ROOT,
      clock: new MortalClock(process),
      random,
      onNotice: () => undefined,
      onLost: (error) => {
        throw error;
      },
      timing: { backoffMs: 1, deleteSettleMs: settleMs },
      files: life.process ? through(files) : files,
      takeLock,
    });
  }

  /** Damages the storage below the server, which does not change the metadata of the object. */
  async spoil(_disk: SimDisk, _backend: Backend, key: Key): Promise<boolean> {
    const object = this.server.objects.get(LAYOUT.blob(key));
    if (!object) return false;
    const bytes = Buffer.from(object.bytes);
    bytes[bytes.length - 1] = (bytes.at(-1) as number) ^ 0xff;
    this.server.objects.set(LAYOUT.blob(key), { ...object, bytes });
    return true;
  }

  garbage(): readonly string[] {
    const { uploads, objects } = this.server;
    const found = uploads.size > 0 ? [`parts of ${uploads.size} uploads are left`] : [];
    for (const [name, { bytes }] of objects as Map<string, FakeObject>) {
      const key = LAYOUT.keyOf(name);
      const isOurs = name === LAYOUT.owner || LAYOUT.keyOfQuarantined(name) !== null;
      if (key === null ? !isOurs : keyOfBytes(bytes) !== key) found.push(`${name} holds ${bytes.length} foreign bytes`);
    }
    return found;
  }

  private verdict(request: FakeRequest): Fault {
    const [, credential = ""] = /Credential=([^/]+)/.exec(request.headers.authorization ?? "") ?? [];
    const { process, onStep, random } = this.lives.get(credential) as Life;
    if (!onStep) return undefined;
    if (process?.isDead) return { never: "undone" };
    const step = stepOf(request);
    onStep(`before ${step}`);
    if (process?.isDead) {
      if (step === "DELETE blob" && random.next() < 0.7) this.deleteLate(request.name);
      return { never: "undone" };
    }
    // Pending deletes take effect at the worst moment, directly after the next process found the
    // blob. So a defect shows whatever the speed of the machine.
    for (const deletion of this.late)
      if (deletion.name === request.name && random.next() < 0.5) setImmediate(() => this.arrive(deletion));
    onStep(`after ${step}`);
    return process?.isDead ? { never: "done" } : undefined;
  }

  private deleteLate(name: string): void {
    const deletion = { name };
    this.late.add(deletion);
    setTimeout(() => this.arrive(deletion), LATE_MS);
  }

  private arrive(deletion: { readonly name: string }): void {
    if (this.late.delete(deletion)) this.server.objects.delete(deletion.name);
  }
}

/** Timers of a killed process never fire. */
class MortalClock extends SystemClock {
  private readonly process: SimProcess;

  constructor(process: SimProcess) {
    super();
    this.process = process;
  }

  override async sleep(ms: number, signal?: AbortSignal): Promise<void> {
    await super.sleep(ms, signal);
    if (this.process.isDead) await new Promise(() => undefined);
  }

  override timer(ms: number, then: () => void): () => void {
    return super.timer(ms, () => {
      if (!this.process.isDead) then();
    });
  }
}

function stepOf({ method, name, query }: FakeRequest): string {
  const areas: ReadonlyArray<readonly [string, string]> = [
    [LAYOUT.owner, "owner"],
    [LAYOUT.blobs, "blob"],
    [LAYOUT.quarantine, "quarantine"],
  ];
  if (query.has("uploadId")) return method === "PUT" ? "PUT part" : `${method} parts`;
  if (query.has("uploads")) return name === "" ? "list parts" : "begin parts";
  if (name === "") return "list";
  return `${method} ${areas.find(([begin]) => name.startsWith(begin))?.[1]}`;
}
