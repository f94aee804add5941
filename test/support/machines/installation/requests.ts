import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { buffer } from "node:stream/consumers";
import { createSecureContext } from "node:tls";
import type { StatusOfAll } from "../../../../src/api/schemas/status.ts";
import { until } from "../../processes/processes.ts";
import { type Credentials, signedHeaders, type ToSend } from "../../s3/signed-request.ts";
import type { Host } from "./host.ts";

const REQUEST_MAX_MS = 20_000;

/** How long a cluster that is supposed to work may answer 503, for example because its machine is busy. */
const RETRY_MAX_MS = 30_000;

export interface Answer {
  /** 0 if nothing answers. */
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export function md5Of(bytes: Uint8Array): string {
  return hash("md5", bytes);
}

/** Whether a client must try again, and can't know whether the request has taken effect. */
export function isUnknown({ status }: Answer): boolean {
  return status === 0 || status === 503;
}

/** Sends the requests of clients, which trust only the site's authority. */
export class Requests {
  private readonly agent: Agent;

  constructor(authority: string) {
    this.agent = new Agent({ secureContext: createSecureContext({ ca: readFileSync(authority) }) });
  }

  /** Without a key, the request is anonymous. */
  s3(host: Host, key: Credentials | null, toSend: ToSend): Promise<Answer> {
    const digest = toSend.body ? { "content-md5": hash("md5", toSend.body, "base64") } : {};
    const complete = { ...toSend, headers: { ...toSend.headers, ...digest } };
    return this.send(host.s3Url, key ? { ...complete, headers: signedHeaders(host.s3Url, complete, key) } : complete);
  }

  /** Like `s3`, but repeats the request until its outcome is known. */
  async s3WithRetries(host: Host, key: Credentials | null, toSend: ToSend): Promise<Answer> {
    let answer: Answer | undefined;
    const isAnswered = async () => {
      answer = await this.s3(host, key, toSend);
      if (isUnknown(answer)) throw new Error(`${answer.status} ${answer.body}`);
      return true;
    };
    await until(`${host.name} answers ${toSend.method} ${toSend.path}`, isAnswered, RETRY_MAX_MS);
    return answer as Answer;
  }

  async isReady(host: Host): Promise<boolean> {
    return (await this.send(host.s3Url, { method: "GET", path: "/readyz" })).status === 200;
  }

  /** Rejects while the machine has no status to report. */
  async status(host: Host): Promise<StatusOfAll> {
    const headers = { authorization: `Bearer ${host.root.secret}`, accept: "application/json" };
    const { status, body } = await this.send(host.consoleUrl, { method: "GET", path: "/status/?notices", headers });
    if (status !== 200) throw new Error(`the status of ${host.name} is ${status}: ${body}`);
    return JSON.parse(body.toString()) as StatusOfAll;
  }

  private async send(url: string, { method, path, headers = {}, body }: ToSend): Promise<Answer> {
    const options = { method, headers, agent: this.agent, signal: AbortSignal.timeout(REQUEST_MAX_MS) };
    try {
      const response = await new Promise<IncomingMessage>((answered, failed) => {
        request(url + path, options, answered)
          .on("error", failed)
          .end(body);
      });
      return { status: response.statusCode ?? 0, headers: response.headers, body: await buffer(response) };
    } catch (error) {
      return { status: 0, headers: {}, body: Buffer.from(String(error)) };
    }
  }
}
