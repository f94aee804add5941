/** What listings and searches share: both show tables of objects. */

import type { ServerResponse } from "node:http";
import { ignoring } from "../../../core/errors.ts";
import { ANY_PREFIX } from "../../../core/grants.ts";
import type { ObjectVersion } from "../../../model/metadata/object-version.ts";
import type { Caller } from "../../access/caller.ts";
import { type BucketAccess, combined, EffectiveAccess, type Reach } from "../../access/effective-access.ts";
import { NEVER_PUBLIC } from "../../access/route-questions.ts";
import type { Html } from "../../http/html.ts";
import { pathTo } from "../../schemas/routes.ts";
import type { ObjectApiContext } from "../../serving/context.ts";
import type { TableEntry } from "../buckets/object-table.ts";
import { sendPage } from "../routes.ts";
import type { ListPage } from "./long-lists.ts";

/** What a table of objects shows and offers. */
export function permissionsIn({ access }: ObjectApiContext, caller: Caller, bucket: string, folder: string) {
  const anonymous = new EffectiveAccess(access, bucket);
  let ofBucket: BucketAccess | undefined;
  const publicRead = ({ name, object }: TableEntry) => {
    if (object) return anonymous.ofObject(name, object.acl);
    ofBucket ??= new EffectiveAccess(access, bucket).ofBucket();
    return readOfFolder(ofBucket, name);
  };
  return {
    mayWrite: access.may(caller, { action: "s3:DeleteObject", bucket, scope: folder }),
    mayInspect: access.may(caller, { action: "s3:ListBucketVersions", bucket, scope: ANY_PREFIX, ...NEVER_PUBLIC }),
    // Without access keys, the badge of the bucket says it for all objects.
    publicRead: access.isOpen ? undefined : publicRead,
  };
}

/** Combines the narrowest area around a folder with all areas inside it. */
function readOfFolder({ areas }: BucketAccess, folder: string): Reach {
  const around = areas.findLast(({ prefix, isExact }) => !isExact && folder.startsWith(prefix));
  const inside = areas.filter(({ prefix }) => prefix.startsWith(folder));
  return combined([around?.read ?? "no", ...inside.map(({ read }) => read)]);
}

/** Gives each deleted object the time of its deletion as that of its last change, which tables show and sort by. */
export function withDeletionTimes(context: ObjectApiContext, list: ListPage): ListPage {
  return async (part) => {
    const listing = await list(part);
    const files: ObjectVersion[] = [];
    for (const version of listing.files) {
      files.push({ ...version, details: { ...version.details, modifiedMs: await deletedMsOf(context, version) } });
    }
    return { ...listing, files };
  };
}

/** A version that versioning keeps has not ended, so only its delete marker has the time. */
async function deletedMsOf({ objects }: ObjectApiContext, version: ObjectVersion): Promise<number> {
  const isKept = version.state === "live";
  const marker = isKept
    ? await objects.history.markerOn(version.bucket, version.name).catch(ignoring("DONT_KNOW"))
    : null;
  return marker?.publication.clockReadingsMs[0] ?? version.ending?.atMs ?? version.changedMs;
}

export function sendObjectsPage(context: ObjectApiContext, res: ServerResponse, title: string, body: Html): void {
  sendPage(context, res, {
    path: pathTo("buckets"),
    title,
    body,
    hasHeading: true,
    scripts: ["files.js", "uploads.js"],
  });
}
