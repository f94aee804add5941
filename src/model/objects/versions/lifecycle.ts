import type { StepResult } from "../../../core/async/worker.ts";
import { ignoring } from "../../../core/errors.ts";
import { DAY_MS } from "../../../core/limits.ts";
import {
  type Due,
  endOfMarker,
  endOfNoncurrent,
  endOfUpload,
  expiryByRules,
  type LifecycleRule,
} from "../../buckets/lifecycle-rules.ts";
import { LIFECYCLE } from "../../buckets/settings-records.ts";
import { exactVersionCondition, isDeleteMarker, lockOf, sinceMsOf } from "../../metadata/object-version.ts";
import { allUploads } from "../../metadata/store/steps.ts";
import { refusalByLock } from "../../metadata/store/versions/locks.ts";
import type { ListedVersion } from "../../metadata/store/versions/versions.ts";
import type { Uses } from "../services.ts";
import type { History } from "./history.ts";

/** Days end at midnight, but tags, locks and markers change at any time. */
const PASS_EVERY_MS = DAY_MS / 4;

/** Keeps a long pass from slowing down requests. */
const PAUSE_MS = 20;

export interface LifecycleOptions extends Uses<"metastore" | "buckets" | "replicator" | "isFirst"> {
  readonly history: Pick<History, "listUnguarded" | "change">;
}

/** One walk through all versions of a bucket. */
interface Pass {
  /** The revision of the rules, and the part of the day, for which it was begun. */
  readonly revision: string;
  readonly period: number;
  pages: AsyncIterator<readonly ListedVersion[]> | null;
  /** The last version visited, and how many noncurrent versions of its object were visited so far. */
  previous?: ListedVersion;
  oldCount: number;
}

/** Applies the lifecycle rules of all buckets, one page of each per step. */
export class LifecycleWorker {
  private readonly options: LifecycleOptions;
  private passes = new Map<string, Pass>();
  private ruled: { readonly recordChanges: number; readonly revisions: Map<string, string> } | undefined;

  constructor(options: LifecycleOptions) {
    this.options = options;
  }

  async step(signal?: AbortSignal): Promise<StepResult> {
    const { metastore, replicator, isFirst } = this.options;
    const ruled = await this.ruledBuckets(signal);
    if (ruled.size === 0 || !isFirst()) return "idle";
    // Pull from a majority first: the rules may have been changed through another node.
    const nowMs = (await replicator.catchUpWith("majority")) ? metastore.clock.certainMs() : null;
    if (nowMs === null || !(await replicator.canSettle())) return "idle";
    const pacer = metastore.pacer(signal);
    const passes = new Map<string, Pass>();
    for await (const [bucket, revision] of pacer.each(ruled)) passes.set(bucket, this.passOf(bucket, revision, nowMs));
    this.passes = passes;
    // A page that fails is seen again in the next pass, and holds up no other.
    const errors: unknown[] = [];
    for await (const [bucket, pass] of pacer.each(passes))
      await this.advance(bucket, pass, nowMs).catch((error) => errors.push(error));
    if (errors.length > 0) throw errors[0];
    return [...this.passes.values()].some(({ pages }) => pages) ? { afterMs: PAUSE_MS } : "idle";
  }

  /**
   * Returns the revision of the rules for each bucket that has some. A long pass has thousands of steps, so they must
   * not read the rules of other buckets.
   */
  private async ruledBuckets(signal: AbortSignal | undefined): Promise<Map<string, string>> {
    const { metastore, buckets } = this.options;
    const { recordChanges } = metastore;
    if (this.ruled?.recordChanges !== recordChanges) {
      const revisions = new Map<string, string>();
      for await (const bucket of metastore.pacer(signal).each(metastore.records.allKeys(LIFECYCLE))) {
        if (buckets.history(bucket).lifecycle) revisions.set(bucket, metastore.records.revision(LIFECYCLE, bucket));
      }
      this.ruled = { recordChanges, revisions };
    }
    return this.ruled.revisions;
  }

  /** A pass that takes long is finished first, unless the rules have changed. */
  private passOf(bucket: string, revision: string, nowMs: number): Pass {
    const period = Math.floor(nowMs / PASS_EVERY_MS);
    const last = this.passes.get(bucket);
    if (last?.revision === revision && (last.period === period || last.pages)) return last;
    return { revision, period, pages: this.options.history.listUnguarded(bucket), oldCount: 0 };
  }

  private rulesOf(bucket: string): readonly LifecycleRule[] {
    return this.options.buckets.history(bucket).lifecycle?.rules ?? [];
  }

  private async advance(bucket: string, pass: Pass, nowMs: number): Promise<void> {
    const { metastore, replicator } = this.options;
    if (!pass.pages) return;
    const { done, value: page = [] } = await pass.pages.next();
    if (done) pass.pages = null;
    const rules = this.rulesOf(bucket);
    const isDue = (due: Due | null) => due !== null && due.atMs <= nowMs;
    const { expired, old, markers } = dueVersions(page, pass, { rules, isDue, nowMs });
    const conditions = conditionsOf(page);
    if (done) expired.push(...(await this.uploadsOf(bucket, (upload) => isDue(endOfUpload(rules, upload)))));
    if (expired.length > 0) {
      await metastore.endObjects(expired, conditions);
      await replicator.write({ needs: "nothing", quorum: 1 }); // so that no node falls behind
    }
    await this.destroy(old, "old", { nowMs, conditions });
    await this.destroy(markers, "alone", { nowMs, conditions });
  }

  /** Returns the uploads to abort, but none while a peer is unreachable: it may have completed one. */
  private async uploadsOf(bucket: string, isOver: (upload: Parameters<typeof endOfUpload>[1]) => boolean) {
    const { metastore, replicator } = this.options;
    const ids: string[] = [];
    for await (const row of allUploads(metastore, metastore.pacer(), bucket)) {
      if (!isDeleteMarker(row) && isOver(row)) ids.push(row.id);
    }
    if (ids.length === 0 || (await replicator.pull("all")).length > 0) return [];
    // No pause may follow this check: ending an upload that was completed meanwhile would delete its object.
    return metastore.table.hasOpenProposal() ? [] : ids.filter((id) => metastore.table.version(id)?.state === "open");
  }

  private async destroy(
    versions: readonly ListedVersion[],
    onlyIf: "old" | "alone",
    { nowMs, conditions }: { readonly nowMs: number; readonly conditions: Conditions },
  ): Promise<void> {
    const change = { kind: "destroy", mayBypass: false, onlyIf } as const;
    const unlocked = versions.filter((version) => refusalByLock(lockOf(version), change, nowMs) === null);
    const { history } = this.options;
    const destroy = (version: ListedVersion) => history.change(version, change, undefined, conditions.get(version.id));
    await Promise.all(unlocked.map((version) => destroy(version).catch(ignoring("FORBIDDEN"))));
  }
}

/** By version id. */
type Conditions = ReadonlyMap<string, string>;

/** A rule may have chosen a version by a tag that a client removes before the deletion is stored. */
function conditionsOf(page: readonly ListedVersion[]): Conditions {
  const tagged = page.flatMap((version) => (version.kind === "object" && version.details.tags ? version : []));
  return new Map(tagged.map((version) => [version.id, exactVersionCondition(version)]));
}

interface RuleContext {
  readonly rules: readonly LifecycleRule[];
  readonly isDue: (due: Due | null) => boolean;
  readonly nowMs: number;
}

/** Selects the versions that the rules delete. The decider rechecks whether a delete marker is the only version. */
function dueVersions(page: readonly ListedVersion[], pass: Pass, { rules, isDue, nowMs }: RuleContext) {
  const found = { expired: [] as string[], old: [] as ListedVersion[], markers: [] as ListedVersion[] };
  for (const [i, version] of page.entries()) {
    const { previous } = pass;
    const isOld = !version.isLatest && previous?.name === version.name;
    pass.oldCount = isOld ? pass.oldCount + 1 : 0;
    pass.previous = version;
    if (isOld && isDue(endOfNoncurrent(rules, version, sinceMsOf(previous, nowMs), pass.oldCount - 1)))
      found.old.push(version);
    if (!version.isLatest) continue;
    if (!isDeleteMarker(version) && isDue(expiryByRules(rules, version))) found.expired.push(version.id);
    const mayBeAlone = isDeleteMarker(version) && page[i + 1]?.name !== version.name;
    if (mayBeAlone && isDue(endOfMarker(rules, version))) found.markers.push(version);
  }
  return found;
}
