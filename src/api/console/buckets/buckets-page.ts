import { formatBytes, formatNumber } from "../../../core/format.ts";
import { quoted } from "../../../core/printable.ts";
import type { BucketTotals } from "../../../model/metadata/store/lists.ts";
import { type Html, html } from "../../http/html.ts";
import { pathTo } from "../../schemas/routes.ts";
import { INVALID, problemNotice, type Rejection } from "../controls.ts";
import { guardFields } from "../sent-form.ts";
import { type BucketSummary, bucketBadges } from "./badges.ts";
import { heading, query } from "./objects-page.ts";

interface ListedBucket extends BucketTotals {
  /** Null if the viewer may not see the settings. */
  readonly summary: BucketSummary | null;
  /** The viewer may list only these prefixes, and sees no totals. */
  readonly prefixes?: readonly string[];
}

export interface BucketsPage {
  readonly buckets: readonly ListedBucket[];
  readonly mayCreate: boolean;
  /** The server has no access keys. */
  readonly isOpen?: boolean;
  /** The address of this port. */
  readonly address: string;
  readonly s3Address?: string | null;
  /** The browser has used another port than the one on which the node listens. */
  readonly isPortMapped?: boolean;
}

/** A caller with many buckets renders their `rows` beforehand, in steps. */
export function bucketsPage(page: BucketsPage, rows = page.buckets.map(bucketRow)): Html {
  const { buckets, mayCreate } = page;
  const totalHeaders = html`<th class="number">Objects</th><th class="number">Size</th>`;
  const header = html`<tr><th>Bucket</th><th>Properties</th>${totalHeaders}<th><span class="hidden">Actions</span></th></tr>`;
  const table = html`<table class="cards buckets"><thead>${header}</thead>
<tbody>${rows}</tbody></table>`;
  const empty = mayCreate
    ? html`<h2>Create your first bucket</h2><p>A bucket holds objects. Upload them here, or with any S3 client.</p>`
    : html`<p class="empty">There are no buckets that you may read.</p>`;
  const openWarning = "This server has no access keys, so anyone who reaches it can read and write everything.";
  return html`
${heading(html`Buckets`, { text: "", isAnywhere: true })}
${page.isOpen && html`<p class="notice" data-level="warn">${openWarning} To restrict that, set <code>CASK_ACCESS_KEYS</code>.</p>`}
<section>
${buckets.length > 0 ? table : empty}
${mayCreate && bucketForm()}
</section>
${connectSection(page)}
${mayCreate && html`<p><small>To store content under its hash instead of an object key, <a href="${pathTo("upload")}">upload a blob</a>.</small></p>`}`;
}

export function bucketRow({ bucket, files, bytes, old, summary, prefixes }: ListedBucket): Html {
  const path = pathTo("bucket", bucket);
  const noncurrentBadge =
    summary && old && html`<span class="tag">${formatBytes(old.bytes)} in noncurrent versions</span> `;
  const prefixLinks = prefixes?.map((prefix) => html`<a class="tag" href="${path}${query({ prefix })}">${prefix}</a> `);
  return html`<tr><th scope="row"><a href="${path}">${bucket}</a></th>
<td class="wide">${summary && bucketBadges(summary)}${noncurrentBadge}${prefixLinks}</td>
<td class="number" data-label="Objects">${!prefixes && formatNumber(files)}</td><td class="number" data-label="Size">${!prefixes && formatBytes(bytes)}</td>
<td class="actions">${summary && html`<a href="${path}?settings" aria-label="Settings of ${bucket}">Settings</a>`}</td></tr>`;
}

export function bucketForm(refused?: Rejection): Html {
  const entered = refused?.fields.get("bucket");
  const pattern = "[a-z0-9][a-z0-9.\\-]{1,61}[a-z0-9]";
  const field = html`<input name="bucket" value="${entered}" ${refused && INVALID} required pattern="${pattern}" placeholder="documents">`;
  return html`${problemNotice(refused?.problem)}<form class="line" method="post" action="${pathTo("buckets")}">
<label>New bucket: 3 to 63 lower-case letters, digits, dots and dashes ${field}</label>
<button class="primary">Create bucket</button>${guardFields(null)}
</form>`;
}

function connectSection({ buckets, address, s3Address, isPortMapped, isOpen }: BucketsPage): Html {
  const portAdvice = isPortMapped && " If a container or a proxy maps that port too, use the mapped one.";
  const lead = s3Address
    ? html`The S3 endpoint is <code>${s3Address}</code>, with any region.${portAdvice}`
    : html`For S3 clients, set <code>CASK_S3_API_PORT</code>. Plain HTTP works without it.`;
  const commands = s3Address
    ? `mc alias set cask ${quoted(s3Address)} ACCESS_KEY SECRET_KEY
mc cp report.pdf cask/documents/

export AWS_ACCESS_KEY_ID=ACCESS_KEY AWS_SECRET_ACCESS_KEY=SECRET_KEY
aws --endpoint-url ${quoted(s3Address)} s3 cp report.pdf s3://documents/`
    : `curl ${isOpen ? "" : "-u ACCESS_KEY:SECRET_KEY "}-T report.pdf ${quoted(`${address}/files/documents/`)}`;
  const examples = html`<details ${buckets.length === 0 && "open"}><summary>Examples</summary><pre>${commands}</pre></details>`;
  return html`<section><h2>Connect</h2><p>${lead}</p>${examples}</section>`;
}
