import { EVENT_KINDS, isOfKind } from "../../../model/metadata/store/events/event.ts";
import { invalidArgument, notImplemented } from "./s3-error.ts";

/** `mc` and MinIO's SDKs subscribe to reads by default, so these are accepted beside other types, but never sent. */
const READS = /^s3:ObjectAccessed:(\*|Get|Head|GetRetention|GetLegalHold|Attributes)$/;

/** The other event types that Amazon S3 and MinIO define. */
const OTHERS = [
  /^s3:(ObjectRestore|ObjectTagging|ObjectAcl|ObjectTransition|ObjectAnnotation|Replication|LifecycleExpiration|LifecycleDelMarkerExpiration|Scanner):/,
  /^s3:(ReducedRedundancyLostObject|LifecycleTransition|IntelligentTiering|BucketCreated|BucketRemoved)\b/,
  /^s3:ObjectCreated:(PutRetention|PutLegalHold|PutTagging|DeleteTagging)$/,
  /^s3:ObjectRemoved:(NoOP|DeleteAllVersions)$/,
];

/** Validates the requested event types. Returns those that are accepted but never sent. */
export function checkKinds(asked: readonly string[]): string[] {
  if (asked.length === 0) throw invalidArgument("name an event, such as s3:ObjectCreated:*");
  const silent = asked.filter((pattern) => !EVENT_KINDS.some((kind) => isOfKind(pattern, kind)));
  const refused = silent.find((pattern) => !READS.test(pattern) || silent.length === asked.length)?.slice(0, 100);
  if (refused === undefined) return silent;
  if ([READS, ...OTHERS].some((defined) => defined.test(refused))) throw notImplemented(`the event ${refused}`);
  throw invalidArgument(`A specified event is not supported for notifications: ${refused}`);
}
