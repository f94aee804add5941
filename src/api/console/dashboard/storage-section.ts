import { formatBytes, formatCount } from "../../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import { pathTo } from "../../schemas/routes.ts";
import type { ClusterSnapshot } from "../../status/snapshot.ts";
import { isFetchingMetadata } from "../../status/status.ts";
import { bar } from "./nodes-section.ts";

const BUCKETS_MAX_COUNT = 6;

interface Share {
  readonly name: Html | string;
  /** The size of the share, or null if it is unknown. */
  readonly amount: number | null;
  readonly text: string;
}

/** Which buckets and nodes fill the disks, the largest first. */
export function storageSection(snapshot: ClusterSnapshot, isAlone = false): Html {
  return html`
<section id="storage">
<h2>What fills the disks</h2>
<div class="charts">
<figure><figcaption><b>Buckets</b> size of their objects${!isAlone && ", without replicas"}</figcaption>${bucketShares(snapshot)}</figure>
${!isAlone && html`<figure><figcaption><b>Nodes</b> with blobs and deleted objects, estimated from a sample</figcaption>${nodeShares(snapshot)}</figure>`}
</div>${historySpace(snapshot, isAlone)}${spareSpace(snapshot)}
</section>`;
}

function spareSpace({ space }: ClusterSnapshot): Html | null {
  if (!space) return null;
  const { extra_replica_bytes: extraBytes, reclaimable_bytes: reclaimableBytes } = space;
  const extra = html`<p><b>Extra replicas</b> take about ${formatBytes(extraBytes)}. They go when a drive runs short of space,
unless <code>CASK_MAX_REPLICATION</code> is set.</p>`;
  const reclaimable = html`<p><b>Reclaimable space</b>: compaction frees ${formatBytes(reclaimableBytes)} when it is needed.</p>`;
  return html`${extraBytes > 0 && extra}${reclaimableBytes > 0 && reclaimable}`;
}

function historySpace({ status, buckets, ended }: ClusterSnapshot, isAlone: boolean): Html | null {
  const basis = !isAlone && ", without replicas";
  const objectCount = sum(buckets.map(({ old }) => old?.files ?? 0));
  const bytes = sum(buckets.map(({ old }) => old?.bytes ?? 0));
  if (isFetchingMetadata(status) || objectCount + (ended?.files ?? 0) === 0) return null;
  const oldAmount = `${formatBytes(bytes)} in ${formatCount(objectCount, "version")}`;
  const oldAdvice = "A lifecycle rule for noncurrent versions deletes those that are not locked.";
  const bucketsLink = html`<a href="${pathTo("buckets")}">Buckets</a>`;
  const old = html`<p><b>Noncurrent versions</b> take ${oldAmount}${basis}. ${oldAdvice} ${bucketsLink} shows where they are.</p>`;
  if (!ended?.files) return old;
  const qualifier = ended.hasMore ? "more than " : !ended.isExact && "about ";
  const count = html`${ended.hasMore && "more than "}${formatCount(ended.files, "object")}`;
  const amount = html`${qualifier}${formatBytes(ended.bytes)} in ${count}${basis}`;
  const expiry = html`They go after <code>CASK_FILES_KEEP</code>, or the period of their bucket.`;
  const advice = html`<code>cask purge</code> frees the space now, and then they can't be restored.`;
  return html`${objectCount > 0 && old}<p><b>Overwritten and deleted objects</b> take ${amount}. ${expiry} ${advice}</p>`;
}

function bucketShares({ status, buckets }: ClusterSnapshot): Html {
  if (isFetchingMetadata(status)) return html`<p>Unknown until this node has fetched all metadata.</p>`;
  if (buckets.length === 0) return html`<p>No bucket has <a href="${pathTo("buckets")}">objects</a> yet.</p>`;
  const sorted = buckets.toSorted((a, b) => b.bytes - a.bytes);
  const others = sorted.splice(BUCKETS_MAX_COUNT);
  const share = (name: Html, some: typeof buckets) => {
    const objectCount = sum(some.map((each) => each.files));
    const bytes = sum(some.map((each) => each.bytes));
    return { name, amount: bytes, text: `${formatBytes(bytes)} in ${formatCount(objectCount, "object")}` };
  };
  const shown = sorted.map((each) =>
    share(html`<a href="${pathTo("bucket", each.bucket)}">${each.bucket}</a>`, [each]),
  );
  if (others.length > 0)
    shown.push(share(html`<a href="${pathTo("buckets")}">${formatCount(others.length, "other bucket")}</a>`, others));
  return shares(shown);
}

function nodeShares({ nodes }: ClusterSnapshot): Html {
  // A node knows the size of its replicas only after it has scrubbed some.
  const hasSizes = nodes.every(({ overview }) => overview === null || overview.storedBytes != null);
  const all = nodes.map(({ name, overview }) => {
    const { storedBytes = null, replicas = null } = overview ?? {};
    const size = storedBytes ? `about ${formatBytes(storedBytes)} in ` : "";
    const text = replicas === null ? "unknown" : size + formatCount(replicas, "replica");
    return { name, amount: hasSizes ? storedBytes : replicas, text };
  });
  return shares(all.sort((a, b) => (b.amount ?? 0) - (a.amount ?? 0)));
}

function shares(all: readonly Share[]): Html {
  const total = sum(all.map(({ amount }) => amount ?? 0)) || 1;
  const items = all.map(
    ({ name, amount, text }) =>
      html`<li><span>${name}</span> <small>${text}</small>${amount !== null && bar(amount / total)}</li>`,
  );
  return html`<ul class="shares">${items}</ul>`;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
