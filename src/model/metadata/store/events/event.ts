/** What an event is, and which ones a filter selects. */

import { isDeleteMarker, type ObjectVersion, type Version } from "../../object-version.ts";
import { idAt } from "../order.ts";

export const EVENT_KINDS = [
  "s3:ObjectCreated:Put",
  "s3:ObjectCreated:Post",
  "s3:ObjectCreated:Copy",
  "s3:ObjectCreated:CompleteMultipartUpload",
  "s3:ObjectRemoved:Delete",
  "s3:ObjectRemoved:DeleteMarkerCreated",
] as const;

export type EventKind = (typeof EVENT_KINDS)[number];

export interface ObjectEvent {
  readonly kind: EventKind;
  /** The object or delete marker, without its parts. */
  readonly version: Version;
  readonly stamp: string;
  readonly timeMs: number;
  /** The time by which events are sorted. It is later than the object's earlier versions even under clock skew. */
  readonly orderMs: number;
  /** Identifies the event. An object's later events sort after its earlier ones. */
  readonly sequencer: string;
  /** The name of the access key. Undefined for anonymous requests, expiry and eviction. */
  readonly by: string | undefined;
  /** Set for the deletion of a noncurrent version. */
  readonly isNoncurrent?: true;
}

export interface EventFilter {
  /** Kinds, which may end with `*`. */
  readonly events: readonly string[];
  readonly prefix: string;
  readonly suffix: string;
}

export interface EventRule extends EventFilter {
  /** The name that the client has given the rule. It may be empty. */
  readonly id: string;
  /** The ARN of the target, as the client spelled it. */
  readonly arn: string;
  /** A name in CASK_WEBHOOKS. */
  readonly target: string;
}

export function eventOf(version: Version, stamp: string): ObjectEvent {
  const { id, details, publication, ending } = version;
  const isEnd = stamp === ending?.eventStamp;
  const publishedMs = publication.atMs;
  const sequencer = `${idAt(publishedMs)}${id}${Number(isEnd)}`.toUpperCase();
  if (isEnd) {
    const timeMs = ending.clockReadingsMs?.at(-1) ?? ending.atMs ?? publishedMs;
    const orderMs = Math.max(timeMs, publishedMs + 0.5);
    return { kind: "s3:ObjectRemoved:Delete", version, stamp, timeMs, orderMs, sequencer, by: ending.deletedBy };
  }
  const timeMs = (publication.restoreReadingsMs ?? publication.clockReadingsMs).at(-1) as number;
  return { kind: kindOf(version), version, stamp, timeMs, orderMs: publishedMs, sequencer, by: details.uploader };
}

function kindOf(version: Version): EventKind {
  if (isDeleteMarker(version))
    return `s3:ObjectRemoved:${version.details.isVersioned === undefined ? "Delete" : "DeleteMarkerCreated"}`;
  const { via, sha1 } = version.details;
  return `s3:ObjectCreated:${via ?? (sha1 === "" ? "CompleteMultipartUpload" : "Put")}`;
}

export function isCreation(event: ObjectEvent): event is ObjectEvent & { readonly version: ObjectVersion } {
  return event.kind.startsWith("s3:ObjectCreated:");
}

export function isOfKind(pattern: string, kind: EventKind): boolean {
  return pattern === kind || pattern === `${kind.slice(0, kind.lastIndexOf(":"))}:*`;
}

export function matches({ events, prefix, suffix }: EventFilter, { kind, version: { name } }: ObjectEvent): boolean {
  return name.startsWith(prefix) && name.endsWith(suffix) && events.some((pattern) => isOfKind(pattern, kind));
}

/** Returns a canonical text, for comparing rules. */
export function textOfRule({ id, arn, events, prefix, suffix }: EventRule): string {
  return JSON.stringify([id, arn, events.toSorted(), prefix, suffix]);
}
