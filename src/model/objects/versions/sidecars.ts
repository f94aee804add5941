import { withTimeout } from "../../../core/async/deadlines.ts";
import type { StepResult } from "../../../core/async/worker.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import type { Upload } from "../../../dht/blobs/put.ts";
import { bytesOf, copiesOf } from "../../../dht/replica/opened.ts";
import type { Buckets } from "../../buckets/buckets.ts";
import { ALL_SIDECARS } from "../../metadata/internal-objects.ts";
import { isDeleteMarker, type ObjectVersion, type Version } from "../../metadata/object-version.ts";
import { decodeDetails } from "../../metadata/store/format/codec.ts";
import {
  encodeSidecar,
  type RecoveredRow,
  rowFromSidecar,
  sidecarRevisionOf,
} from "../../metadata/store/format/recovery-codec.ts";
import type { NewVersion } from "../../metadata/store/format/stored-row.ts";
import type { NewObject } from "../new-object.ts";
import type { ObjectContent } from "../object-content.ts";
import type { Uses } from "../services.ts";

/** A request waits this long for its sidecar. The work goes on. */
const WAIT_MAX_MS = 2_000;

const RETRY_MS = 60_000;

/** Keeps a long pass from slowing down requests. */
const PAUSE_MS = 20;

const PAGE_COUNT = 200;

/** The part of `Objects` that sidecars use. Importing the class would be a cycle. */
interface ObjectStore {
  readonly buckets: Buckets;
  readonly history: { listUnguarded(bucket: string): AsyncIterable<readonly Version[]> };
  readonly uploads: { write(object: NewObject, body: Upload): Promise<unknown> };
  content(version: Pick<ObjectVersion, "sizeBytes" | "details">): ObjectContent;
}

export interface SidecarsOptions extends Uses<"metastore" | "replicator" | "isFirst" | "onRemoval" | "clock" | "log"> {
  /** Returns the object store. It is resolved late, because `Objects` needs the sidecars too. */
  readonly objects: () => ObjectStore;
}

/**
 * Delete markers and multipart objects have no footer with their object key. With versioning, earlier versions stay on
 * disk, and a metadata rebuild would make one of these current. So each gets a sidecar: a small internal object that
 * contains its row. Only a rebuild reads sidecars, so no request fails because of one.
 */
export class Sidecars {
  private readonly options: SidecarsOptions;
  private pass: AsyncIterator<void> | null = null;

  constructor(options: SidecarsOptions) {
    this.options = options;
  }

  /** Stores the sidecar of a version, if it needs one. Never rejects: `step` makes up for a failure. */
  async add(version: Version): Promise<void> {
    if (needsSidecar(version)) await this.attempt(version.id, () => this.store(version.id));
  }

  /** Deletes the sidecar of a version that was destroyed. Never rejects. */
  async remove(id: string): Promise<void> {
    await this.attempt(id, () => this.end(this.find(id) ? [id] : []));
  }

  /** Returns the row that a sidecar contains. */
  async read(sidecar: NewVersion, signal: AbortSignal): Promise<RecoveredRow> {
    const content = this.options.objects().content({ ...sidecar, details: decodeDetails(sidecar.details) });
    return rowFromSidecar((await bytesOf(await content.open(signal))).toString());
  }

  /** Adds missing sidecars: for delete markers from lifecycle rules, after failures, and for older releases' writes. */
  async step(signal: AbortSignal): Promise<StepResult> {
    const { replicator, isFirst } = this.options;
    if (!this.pass) {
      if (!(await replicator.catchUpWith("majority"))) return { afterMs: RETRY_MS };
      if (!isFirst()) return "idle";
      this.pass = this.pages(signal);
    }
    const { pass } = this;
    this.pass = null; // after an error, the next step begins again
    if ((await pass.next()).done) return "idle";
    this.pass = pass;
    return { afterMs: PAUSE_MS };
  }

  private async *pages(signal: AbortSignal): AsyncGenerator<void> {
    const { metastore } = this.options;
    const { buckets, history } = this.options.objects();
    for (let from: string | null = ""; from !== null; yield) {
      const page = metastore.table.list(ALL_SIDECARS.bucket, { prefix: ALL_SIDECARS.prefix, from, limit: PAGE_COUNT });
      const ids = page.files.flatMap((sidecar) => ALL_SIDECARS.keyOf(sidecar) ?? []);
      await this.end(ids.filter((id) => metastore.table.version(id)?.state !== "live"));
      from = page.next;
    }
    for (const bucket of await buckets.listInSteps((each) => buckets.hasVersioning(each))) {
      for await (const page of history.listUnguarded(bucket)) {
        for (const { id } of page.filter(needsSidecar)) if (!signal.aborted) await this.store(id);
        yield;
      }
    }
  }

  private find(id: string): ObjectVersion | null {
    return this.options.metastore.table.find(ALL_SIDECARS.bucket, ALL_SIDECARS.prefix + id);
  }

  private async store(id: string): Promise<void> {
    const version = this.options.metastore.table.version(id);
    if (version?.state !== "live" || !needsSidecar(version)) return;
    const metadata = sidecarRevisionOf(version);
    if (JSON.stringify(this.find(id)?.details.metadata) === JSON.stringify(metadata)) return;
    const bytes = Buffer.from(encodeSidecar(version));
    const object = { ...ALL_SIDECARS.at(id), type: null, headers: {}, metadata, expiresMs: null };
    const body = { chunks: copiesOf([bytes]), sizeBytes: bytes.length, expected: undefined, isOfAnySize: true };
    await this.options.objects().uploads.write(object, { ...body, complete: async () => undefined });
  }

  private async end(ids: readonly string[]): Promise<void> {
    const { metastore, replicator, onRemoval } = this.options;
    if (ids.length === 0) return;
    const store = () =>
      Promise.all(ids.map((id) => metastore.write("remove", ALL_SIDECARS.bucket, ALL_SIDECARS.prefix + id)));
    await replicator.write({ needs: "nothing", quorum: 1, store: () => store().then(onRemoval) });
  }

  private async attempt(id: string, work: () => Promise<void>): Promise<void> {
    const { clock, log } = this.options;
    const late = () => new CaskError("DONT_KNOW", "a node is slow");
    await withTimeout(clock, WAIT_MAX_MS, work(), late).catch((error: unknown) =>
      log.debug({ id, err: error }, `the sidecar of version ${id} is updated later: ${messageOf(error)}`),
    );
  }
}

function needsSidecar(version: Version): boolean {
  return version.details.isVersioned !== undefined && (isDeleteMarker(version) || version.details.sha1 === "");
}
