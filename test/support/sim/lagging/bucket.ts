import { hash } from "node:crypto";
import { BOSS } from "../../access/policies.ts";
import type { Credentials } from "../../s3/signed-request.ts";
import type { Host } from "../sim-cluster.ts";
import type { Request } from "./endpoint.ts";
import { Judge } from "./judge.ts";
import type { Outcome } from "./normalizer.ts";
import type { Site } from "./site.ts";

/** Nearly all requests concern one object, so that they depend on each other. */
export const KEY = "doc";
export const OTHER_KEY = "other";

export type Details = Partial<Pick<Request, "who" | "headers" | "body">>;

/** One or a few requests to a bucket. Resolves with the last answer, or with null if there is none. */
export type Action = (bucket: Bucket) => Promise<Outcome | null>;

/** The client of one bucket. Each bucket has its own user and judge, so several can be used at the same time. */
export class Bucket {
  readonly site: Site;
  readonly name: string;
  readonly user: Credentials;
  readonly judge: Judge;
  /** The path of `KEY`. */
  readonly object: string;
  readonly otherObject: string;
  /** The labels of the versions of `KEY` at the last inspection, newest first, with those that have ended. */
  versions: string[] = [];
  /** The ETag of `KEY` when an inspection last found it. */
  etag = '"none"';
  upload: { readonly id: string; partEtag: string } | undefined;
  /** Times at which no write was under way. */
  readonly rollbackTimes: string[] = [];
  /** Who sends the requests of the current action. */
  who: Credentials | null = BOSS;
  private host: Host;

  constructor(site: Site, name: string) {
    this.site = site;
    this.name = name;
    this.user = { name: `user-${name}`, secret: `secret-of-${name}` };
    this.judge = new Judge(site);
    this.object = `/${name}/${KEY}`;
    this.otherObject = `/${name}/${OTHER_KEY}`;
    this.host = site.pick(site.listening);
  }

  perform(action: Action, host: Host, who: Credentials | null = BOSS): Promise<Outcome | null> {
    this.host = host;
    this.who = who;
    return action(this);
  }

  /** Sends a request such as "GET /path" to the S3 API. */
  s3(line: string, details: Details = {}): Promise<Outcome | null> {
    return this.judge.compare(this.host, requestOf("s3", line, { who: this.who, ...details }));
  }

  /** Sends a request to cask's own API. */
  http(line: string, details: Details = {}): Promise<Outcome | null> {
    return this.judge.compare(this.host, requestOf("main", line, { who: this.who, ...details }));
  }
}

export function requestOf(port: Request["port"], line: string, details: Details = {}): Request {
  const [method = "", path = ""] = line.split(" ");
  const { who = BOSS, headers = {}, body = "" } = details;
  const needsMd5 = port === "s3" && typeof body === "string" && body.startsWith("<");
  const checksum = needsMd5 && { "content-md5": hash("md5", body, "base64") };
  return { port, method, path, who, body, headers: { ...headers, ...checksum } };
}
