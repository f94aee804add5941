import { DAY_MS } from "../../../../src/core/limits.ts";
import type { Answered } from "../../s3/signed-request.ts";
import { WALL_START_MS } from "../sim-clock.ts";
import type { Request } from "./endpoint.ts";

/** Version and upload ids begin with their time, whose first digits stay the same throughout a simulation. */
const ID_START = WALL_START_MS.toString(16).padStart(12, "0").slice(0, 4);
/** The id of the delete marker of an expired version has zeros instead of a time. */
const ID = new RegExp(`\\b(?:${ID_START}[0-9a-f]{28}|0{12}[0-9a-f]{20})\\b`, "g");
const LABEL = /@id(\d+)/g;
const TIME = /\d{4}-\d\d-\d\dT[\d:.]+Z|\w{3}, \d\d \w{3} \d{4} [\d:]+ GMT/g;
const COPY_ETAG = /<CopyObjectResult .*<ETag>&quot;(.*?)&quot;/;
const NODE_URL = /http:\/\/n\d+/g;
/** Without versioning, a worker ends a delete marker at some time after all nodes have it. Only `/files/` lists that. */
const MARKER_STATE = /(?<="deleted":true),"state":"(current|ended)"/g;

/** These describe the request or the connection, not what is stored. */
const IGNORED_HEADERS = new Set(["date", "connection", "transfer-encoding", "x-amz-request-id", "x-amz-id-2"]);

/** An answer in a form that is equal on all servers with the same state. */
export interface Outcome {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** Of an error, only the code. */
  readonly body: string;
}

/**
 * Normalizes one side's answers about one bucket. Each side invents its own ids, so they become the labels `@id0`,
 * `@id1` and so on, in the order of their first appearance. Times become days, which still shows a wrong retention.
 */
export class Normalizer {
  private readonly ids: string[] = [];
  private isLabelling = true;

  /** Gives all further ids the same label, for when the two sides may no longer meet them in the same order. */
  stopLabelling(): void {
    this.isLabelling = false;
  }

  /** Replaces the labels in a request with this side's ids. */
  resolve(request: Request): Request {
    return JSON.parse(JSON.stringify(request).replaceAll(LABEL, (label, index) => this.ids[index] ?? label));
  }

  outcomeOf({ method, port, path }: Request, answer: Answered): Outcome {
    const { status } = answer;
    const isError = status >= 400;
    const headers: Record<string, string> = {};
    for (const name of Object.keys(answer.headers).sort()) {
      const isLengthOfBody = name === "content-length" && (isError || method !== "HEAD");
      if (!IGNORED_HEADERS.has(name) && !isLengthOfBody) headers[name] = this.normalize(String(answer.headers[name]));
    }
    // A slow CopyObject sends its headers before it has an ETag, so only its body has one.
    const etagOfCopy = COPY_ETAG.exec(answer.body)?.[1];
    if (etagOfCopy && answer.headers["transfer-encoding"] === "chunked") headers["etag"] ??= `"${etagOfCopy}"`;
    if (isError) return { status, headers, body: errorCodeOf(answer) };
    const isHistory = port === "main" && path.endsWith("?versions");
    return { status, headers, body: this.normalize(isHistory ? sortedByTime(answer.body) : answer.body) };
  }

  private normalize(text: string): string {
    return text
      .replaceAll(NODE_URL, "http://node")
      .replaceAll(MARKER_STATE, "")
      .replaceAll(ID, (id) => this.labelOf(id))
      .replaceAll(TIME, (time) => `day ${Math.round((Date.parse(time) - WALL_START_MS) / DAY_MS)}`);
  }

  private labelOf(id: string): string {
    if (this.isLabelling && !this.ids.includes(id)) this.ids.push(id);
    return this.ids.includes(id) ? `@id${this.ids.indexOf(id)}` : "@new";
  }
}

/**
 * A cluster orders a conditional write right after the version that it examined, so `/files/` may list it below versions
 * that had ended before. S3's listings have no ended versions, and keep their order.
 */
function sortedByTime(history: string): string {
  const listing: { files: { name: string; since: string }[] } = JSON.parse(history);
  listing.files.sort((a, b) => a.name.localeCompare(b.name) || Date.parse(b.since) - Date.parse(a.since));
  return JSON.stringify(listing);
}

function errorCodeOf({ code, body }: Answered): string {
  return code || (/"code":"(\w+)"/i.exec(body)?.[1] ?? body);
}
