import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import { unescape as decoded } from "node:querystring";
import type { Dispatcher, Pool } from "undici";
import type { Clock } from "../../core/async/clock.ts";
import { systemCode } from "../../core/errors.ts";
import { late } from "../../core/runtime/late.ts";
import { decodeText } from "../../core/text.ts";
import type { Webhook } from "../../core/webhook.ts";
import { trustingConnector } from "../../dht/peer/trusting-connector.ts";
import type { EventRule, ObjectEvent } from "../metadata/store/events/event.ts";
import type { Refusal } from "./batch.ts";
import { recordOf } from "./record.ts";

const undici = late<typeof import("undici")>("undici");

const ATTEMPT_MAX_MS = 10_000;

/** The connection limit per target, shared by all buckets. */
const CONNECTIONS_MAX_COUNT = 64;

const ANSWER_MAX_BYTES = 65_536;

export interface TargetsOptions {
  readonly webhooks: readonly Webhook[];
  /** CASK_SSL_CA plus the default certificate authorities. */
  readonly authorities: string[] | undefined;
  readonly region: string;
  readonly clock: Clock;
}

interface Connected {
  readonly pool: Pool;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
}

/** Sends requests only to the configured webhooks, and so follows no redirect. */
export class Targets {
  private readonly options: TargetsOptions;
  private readonly connected = new Map<Webhook, Connected>();
  private webhooks: readonly Webhook[];

  constructor(options: TargetsOptions) {
    this.options = options;
    this.webhooks = options.webhooks;
  }

  get names(): string[] {
    return this.webhooks.map(({ name }) => name);
  }

  /** Replaces the configuration. Requests in flight finish with the old one. */
  renew(webhooks: readonly Webhook[]): void {
    this.webhooks = webhooks;
    for (const { pool } of this.connected.values()) pool.close().catch(() => undefined);
    this.connected.clear();
  }

  /** Closes all connections, so that running and later attempts fail. */
  close(): void {
    for (const { pool } of this.connected.values()) pool.destroy().catch(() => undefined);
    this.renew([]);
  }

  send(event: ObjectEvent, { id: ruleId, target }: EventRule): Promise<Refusal | null> {
    const { kind, version, sequencer } = event;
    return this.post(target, sequencer, () => ({
      EventName: kind,
      Key: `${version.bucket}/${version.name}`,
      Records: [recordOf(event, { region: this.options.region, ruleId, isEncoded: true, hasMetadata: true })],
    }));
  }

  /** Sends a test event. It has no record, so a target that loops over the records does nothing. */
  test(target: string): Promise<Refusal | null> {
    const id = `test-${this.options.clock.wallMs()}`;
    return this.post(target, id, () => ({ EventName: "s3:TestEvent", Key: "", Records: [] }));
  }

  private async post(target: string, id: string, json: () => object): Promise<Refusal | null> {
    const { clock } = this.options;
    const webhook = this.webhooks.find(({ name }) => name === target);
    if (!webhook) return { message: `CASK_WEBHOOKS of the sending node lacks ${target}`, isAnswer: false };
    let isUnsent = true;
    try {
      const { pool, path, headers: fixed } = this.connected.get(webhook) ?? this.connect(webhook);
      const body = JSON.stringify(json());
      const headers = { ...fixed, ...signed(webhook, id, Math.floor(clock.wallMs() / 1_000), body) };
      const status = await statusOf(pool, { method: "POST", path, headers, body }, clock, () => {
        isUnsent = false;
      });
      if (status === null) return { message: `no answer within ${ATTEMPT_MAX_MS / 1_000} s`, isAnswer: false };
      return status < 300 ? null : { message: `it answered with status ${status}`, isAnswer: true };
    } catch (error) {
      // The error's message is left out, because it may contain the webhook's address.
      return {
        message: `the request failed (${systemCode(error) ?? (error as Error).name})`,
        isAnswer: false,
        isUnsent,
      };
    }
  }

  private connect(webhook: Webhook): Connected {
    const { cert, key, token } = webhook;
    const { origin, pathname, search, username, password } = new URL(webhook.url);
    const read = (file: string) => Buffer.from(decodeText(readFileSync(file)));
    const clientCertificate = cert && key ? { cert: read(cert), key: read(key) } : undefined;
    const { authorities } = this.options;
    const connect = trustingConnector({ authorities, clientCertificate, timeoutMs: ATTEMPT_MAX_MS });
    const pool = new (undici().Pool)(origin, {
      connections: CONNECTIONS_MAX_COUNT,
      maxResponseSize: ANSWER_MAX_BYTES,
      allowH2: false,
      connect,
    });
    const basic =
      (username || password) && `Basic ${Buffer.from(decoded(`${username}:${password}`)).toString("base64")}`;
    const authorization = token ? withAuthScheme(token) : basic;
    const headers = {
      "content-type": "application/json",
      "user-agent": "cask",
      ...(authorization && { authorization }),
    };
    const connected = { pool, path: pathname + search, headers };
    this.connected.set(webhook, connected);
    return connected;
  }
}

/** The headers of Standard Webhooks. */
function signed({ secret }: Webhook, id: string, seconds: number, body: string): Record<string, string> {
  const headers = { "webhook-id": id, "webhook-timestamp": String(seconds) };
  if (secret === undefined) return headers;
  const key = secret.startsWith("whsec_") ? Buffer.from(secret.slice("whsec_".length), "base64") : secret;
  const signature = createHmac("sha256", key).update(`${id}.${seconds}.${body}`).digest("base64");
  return { ...headers, "webhook-signature": `v1,${signature}` };
}

/**
 * Resolves with null if no status arrives in time. The time begins with `onSent`, when the request has a connection:
 * waiting for a free one is not the target's failure. The body of the answer is discarded.
 */
function statusOf(
  pool: Pool,
  request: Dispatcher.DispatchOptions,
  clock: Clock,
  onSent: () => void,
): Promise<number | null> {
  return new Promise((resolve, reject) => {
    let cancel: (() => void) | undefined;
    pool.dispatch(request, {
      onRequestStart(controller) {
        onSent();
        cancel?.();
        cancel = clock.timer(ATTEMPT_MAX_MS, () => {
          resolve(null);
          controller.abort(new Error("late"));
        });
      },
      onResponseStart(_controller, status) {
        if (status >= 200) resolve(status);
      },
      onResponseData: () => undefined,
      onResponseEnd: () => cancel?.(),
      onResponseError(_controller, error) {
        cancel?.();
        reject(error);
      },
    });
  });
}

function withAuthScheme(token: string): string {
  return token.includes(" ") ? token : `Bearer ${token}`;
}
