import type { ServerResponse } from "node:http";
import type { Upload } from "../../dht/blobs/put.ts";
import type { Action } from "../../model/iam/policy/actions.ts";
import type { MetadataRow, ObjectVersion } from "../../model/metadata/object-version.ts";
import type { Caller } from "../access/caller.ts";
import { isoDate } from "../http/transfer/dates.ts";
import { sendDocument } from "../http/transfer/responses.ts";
import type { S3Context } from "../serving/context.ts";
import type { Signature } from "./auth/signature.ts";
import type { S3Request } from "./request.ts";
import { type XmlElements, xmlOf } from "./xml.ts";

/** One request, and what is needed to answer it. */
export interface S3Exchange extends Caller {
  readonly context: S3Context;
  readonly request: S3Request;
  readonly response: ServerResponse;
  /** The verified signature. It is null if the request is not signed, or signatures are not checked. */
  readonly signature: Signature | null;
  /** The policy action for which the request is authorized. */
  readonly action: Action;
  /** Set if the request is allowed only because this version is public. It must read no other. */
  readonly publicObject?: ObjectVersion | undefined;
  /** The file field of a PostObject form, which takes the place of the request body. */
  readonly body?: Upload;
}

export type Answer = (exchange: S3Exchange) => Promise<void>;

/** An S3 operation, with all parameters and headers that it reads. */
export interface Operation {
  /** The operation's name, as in Amazon's documentation and SDKs. */
  readonly name: string;
  /** The method, the kind of path, and the subresource, if there is one. */
  readonly request: `${string} /${"" | "bucket" | "bucket/key"}${string}`;
  /** The policy action. With `versionId`, the request needs the corresponding action for versions. */
  readonly action: Action;
  readonly answer: Answer;
  /**
   * Whether the operation stores `bytes` or is another `step` of a multipart upload. Metrics count the failures of
   * both.
   */
  readonly upload?: "bytes" | "step";
  /** Query parameters besides the subresource. */
  readonly parameters?: readonly string[];
  /** Headers with a meaning of their own, see `dispatch.ts`. A `*` at the end stands for any text. */
  readonly headers?: readonly string[];
}

export function sendXml(
  { response }: Pick<S3Exchange, "response">,
  root: string,
  elements: XmlElements,
  status = 200,
): void {
  sendDocument(response, status, { "content-type": "application/xml" }, Buffer.from(xmlOf(root, elements)));
}

/** Returns the time that S3 calls LastModified. For a delete marker, that is when it was published. */
function lastModifiedMs(row: MetadataRow): number {
  if (!("publication" in row)) return row.details.modifiedMs;
  // A corrupt object that lacks its modification time must not fail a whole listing.
  const modifiedMs = row.kind === "object" ? row.details.modifiedMs : undefined;
  return modifiedMs ?? row.publication.clockReadingsMs[0] ?? row.publication.atMs;
}

export function formatDate(row: MetadataRow): string {
  return isoDate(lastModifiedMs(row));
}

export function sendEmpty({ response }: S3Exchange, status: number): void {
  response.writeHead(status, status === 204 ? {} : { "content-length": 0 }).end();
}

type Columns = [name: string, request: Operation["request"], action: Operation["action"], answer: Answer];

/** One row of the table of operations. */
export function row(...[name, request, action, answer, more]: [...Columns, more?: Partial<Operation>]): Operation {
  return { name, request, action, answer, ...more };
}
