import { setImmediate as turn } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { type AccessKey, administersAll } from "../../../core/access-key.ts";
import { ignoring } from "../../../core/errors.ts";
import { formatCount } from "../../../core/format.ts";
import type { Acl } from "../../../model/metadata/object-version.ts";
import { type BucketAccess, bucketsNamedBy, EffectiveAccess } from "../../access/effective-access.ts";
import { type Html, html } from "../../http/html.ts";
import type { BaseContext } from "../../serving/context.ts";
import { accessTable } from "../access-table.ts";

const BUCKETS_MAX_COUNT = 2_000;

/** Shows what an access key may do, which need not be stored yet. `key` is null if the server does not accept it. */
export async function keyAccess({ access, objects }: BaseContext, key: AccessKey | null): Promise<Html> {
  if (!key) return html`<p>None: the server does not accept this access key.</p>`;
  const existing = await objects.bucketRequests.list().catch(ignoring("DONT_KNOW"));
  if (!existing) return html`<p>Unknown: nodes that do not respond may have newer bucket policies.</p>`;
  const names = [...new Set([...existing, ...bucketsNamedBy(access, key)])].sort();
  const isComplete = names.length <= BUCKETS_MAX_COUNT;
  const others = new EffectiveAccess(access, null, key).ofBucket();
  const shown = new Map<string | null, BucketAccess>();
  const objectAcls = new Set<Acl>();
  for (const bucket of names.slice(0, BUCKETS_MAX_COUNT)) {
    const own = new EffectiveAccess(access, bucket, key).ofBucket();
    for (const acl of own.objectAcls) objectAcls.add(acl);
    if (!isComplete || own.configure !== others.configure || !isDeepStrictEqual(own.areas, others.areas))
      shown.set(bucket, own);
    await turn();
  }
  if (isComplete) shown.set(null, { ...others, objectAcls: [...objectAcls] });
  return html`${administersAll(key) && html`<p class="notice" data-level="warn">This access key administers the server, including all other access keys.</p>`}
${key.only && html`<p>${purposeOf(key)} Like every client, it also has public access.</p>`}
<p>Permissions, policies and public access add up, unless a policy denies the request.</p>${accessTable(shown)}
${!isComplete && html`<p>These are the first ${formatCount(BUCKETS_MAX_COUNT, "bucket")}.</p>`}`;
}

function purposeOf({ only, right }: AccessKey): string {
  if (only === "metrics") return "This access key reads the metrics.";
  return `This access key ${right === "read" ? "fetches" : "stores and fetches"} blobs by their hash.`;
}
