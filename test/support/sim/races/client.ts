import type { Answered } from "../../s3/signed-request.ts";
import { type Details, requestOf } from "../lagging/bucket.ts";
import type { Request } from "../lagging/endpoint.ts";
import { isUnavailable } from "../lagging/judge.ts";
import { type Site, Violation } from "../lagging/site.ts";
import type { Host } from "../sim-cluster.ts";

const READ_ATTEMPTS_COUNT = 5;
const RETRY_MS = 1_000;

export interface Exchange {
  readonly request: Request;
  readonly answer: Answered;
}

/** A request such as "GET /path" to the S3 API. */
export function s3(line: string, details?: Details): Request {
  return requestOf("s3", line, details);
}

/** A request to cask's own API. */
export function http(line: string, details?: Details): Request {
  return requestOf("main", line, details);
}

export function json(line: string, fields: object): Request {
  return http(line, { headers: { "content-type": "application/json" }, body: JSON.stringify(fields) });
}

/** Sends the requests before and after a race through one node. */
export class Client {
  readonly site: Site;
  readonly host: Host;

  constructor(site: Site, host: Host) {
    this.site = site;
    this.host = host;
  }

  /** Sends a request that builds the starting state, and so must succeed. */
  async must(request: Request): Promise<Answered> {
    const answer = await this.site.send(this.host, request);
    if (answer.status < 400) return answer;
    throw new Violation(`before the race, ${request.method} ${request.path} got ${answer.status} ${answer.body}`);
  }

  /** Repeats the read after a 503, as an SDK does. */
  async read(request: Request): Promise<Exchange> {
    for (let attempt = 1; ; attempt++) {
      const answer = await this.site.send(this.host, request);
      if (!isUnavailable(answer) || attempt === READ_ATTEMPTS_COUNT) return { request, answer };
      await this.site.clock.sleep(RETRY_MS);
    }
  }

  /** Sends the reads at the same time, and keeps their names. */
  async readAll(requests: Readonly<Record<string, Request>>): Promise<Record<string, Exchange>> {
    const reads = Object.entries(requests).map(async ([name, request]) => [name, await this.read(request)]);
    return Object.fromEntries(await Promise.all(reads));
  }
}
