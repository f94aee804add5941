/** An event in MinIO's format, which is Amazon S3's with a few more fields. */

import { defaultContentType } from "../../core/content-type.ts";
import { etagOf, type ObjectVersion, versionIdOf } from "../metadata/object-version.ts";
import { isCreation, type ObjectEvent } from "../metadata/store/events/event.ts";

export interface RecordOptions {
  readonly region: string;
  readonly ruleId: string;
  /** Webhooks get URL-encoded object keys; listeners get them unchanged. */
  readonly isEncoded: boolean;
  /** False for a client that may list the object, but not read it. */
  readonly hasMetadata: boolean;
}

/** Parsers require a source IP address, which cask does not store. */
const UNKNOWN_ADDRESS = "0.0.0.0";

export function recordOf(event: ObjectEvent, { region, ruleId, isEncoded, hasMetadata }: RecordOptions) {
  const { kind, version, timeMs, sequencer, by = "" } = event;
  const { bucket, name, details } = version;
  const object = {
    key: isEncoded ? formEncoded(name) : name,
    ...(isCreation(event) && {
      size: event.version.sizeBytes,
      eTag: etagOf(event.version),
      ...(hasMetadata && metadataOf(event.version)),
    }),
    versionId: details.isVersioned === undefined ? undefined : versionIdOf(version),
    sequencer,
  };
  return {
    eventVersion: "2.0",
    eventSource: "minio:s3",
    awsRegion: region,
    eventTime: new Date(timeMs).toISOString(),
    eventName: kind,
    userIdentity: { principalId: by },
    requestParameters: { principalId: by, region, sourceIPAddress: UNKNOWN_ADDRESS },
    responseElements: { "x-amz-id-2": "", "x-amz-request-id": "" },
    s3: {
      s3SchemaVersion: "1.0",
      configurationId: ruleId || "Config",
      bucket: { name: bucket, ownerIdentity: { principalId: by }, arn: `arn:aws:s3:::${bucket}` },
      object,
    },
    source: { host: "", port: "", userAgent: "" },
  };
}

export function metadataOf({ name: key, details }: Pick<ObjectVersion, "name" | "details">) {
  const contentType = details.type ?? defaultContentType(key);
  const own = Object.entries(details.metadata ?? {}).map(([name, value]) => [
    `x-amz-meta-${name}`.replaceAll(/(?<=^|-)[a-z]/g, (letter) => letter.toUpperCase()),
    value,
  ]);
  return { contentType, userMetadata: { ...details.headers, "content-type": contentType, ...Object.fromEntries(own) } };
}

/** Encodes an object key as Go's `url.QueryEscape` does. */
function formEncoded(name: string): string {
  const escaped = (sign: string) => (sign === "%20" ? "+" : `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
  return encodeURIComponent(name.toWellFormed()).replaceAll(/[!'()*]|%20/g, escaped);
}
