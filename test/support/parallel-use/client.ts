import { Agent, type IncomingMessage, request } from "node:http";
import { json, text } from "node:stream/consumers";
import type { S3Client } from "@aws-sdk/client-s3";
import { type Machine, PORTS, ROOT } from "../machines/machine.ts";
import { s3ClientFor } from "../s3/s3-client.ts";
import type { Choices } from "./choices.ts";
import type { Content, ContentPool } from "./content.ts";
import type { SharedObject } from "./shared-object.ts";
import { chooseSize } from "./sizes.ts";
import { SlowAgent } from "./slow-agent.ts";

const ignore = () => undefined;

/** Without a logger, the SDK prints a warning for each upload that a client breaks off. */
const SILENT = { debug: ignore, info: ignore, warn: ignore, error: ignore };

export interface StoredBlob {
  readonly hash: string;
  readonly content: Content;
}

/** What all clients of a round share. */
export interface Workspace {
  readonly pool: ContentPool;
  readonly objects: readonly SharedObject[];
  /** The destination of aborted copies. They may take effect at any time, which would excuse any 412 on a shared object. */
  readonly abandoned: SharedObject;
  /** The acknowledged uploads by hash. */
  readonly blobs: StoredBlob[];
  /** Every tag value that a client has sent. */
  readonly tagValues: Set<string>;
  archivesInProgress: number;
}

interface ApiRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Buffer;
}

/** One user, with connections to one machine. It never retries. */
export class Client {
  readonly workspace: Workspace;
  readonly machine: Machine;
  readonly choices: Choices;
  readonly s3: S3Client;
  readonly isSlow: boolean;
  private readonly agent: Agent;

  constructor(workspace: Workspace, machine: Machine, choices: Choices, isSlow = false) {
    this.isSlow = isSlow;
    this.agent = new (isSlow ? SlowAgent : Agent)({ keepAlive: true });
    this.workspace = workspace;
    this.machine = machine;
    this.choices = choices;
    this.s3 = s3ClientFor(`http://${machine.host}:${PORTS.s3}`, {
      credentials: { accessKeyId: ROOT.name, secretAccessKey: ROOT.secret },
      // Older SDKs send no checksum, and their uploads take another path through the server.
      requestChecksumCalculation: choices.oneIn(2) ? "WHEN_SUPPORTED" : "WHEN_REQUIRED",
      responseChecksumValidation: choices.oneIn(4) ? "WHEN_SUPPORTED" : "WHEN_REQUIRED",
      requestHandler: { httpAgent: this.agent },
      logger: SILENT,
      // With the cache, commands of one class share their endpoint, so one may go to the bucket of another.
      cacheMiddleware: false,
    });
    if (machine.env["CASK_TLS_PROXY"]) this.actAsTlsProxy();
  }

  private actAsTlsProxy(): void {
    this.s3.middlewareStack.add(
      (next) => (args) => {
        (args.request as { headers: Record<string, string> }).headers["x-forwarded-proto"] = "https";
        return next(args);
      },
      { step: "build" },
    );
  }

  newContent(isEncrypted = false): Content {
    return this.workspace.pool.make(chooseSize(this.choices, isEncrypted), this.choices);
  }

  /** A request to cask's own API. Unless it succeeds, it rejects with an error that `statusOf` can read. */
  async api(path: string, { method = "GET", headers, body }: ApiRequest = {}): Promise<IncomingMessage> {
    const allHeaders = { authorization: `Bearer ${ROOT.secret}`, accept: "application/json", ...headers };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(this.machine.url() + path, { method, headers: allHeaders, agent: this.agent }, resolve)
        .on("error", reject)
        .end(body);
    });
    const httpStatusCode = response.statusCode as number;
    if (httpStatusCode < 300) return response;
    throw Object.assign(new Error(`${method} ${path}: ${await text(response)}`), { $metadata: { httpStatusCode } });
  }

  async json<T>(path: string, options?: ApiRequest): Promise<T> {
    return (await json(await this.api(path, options))) as T;
  }

  /** Later requests open new connections. */
  closeConnections(): void {
    this.agent.destroy();
  }
}

export function statusOf(error: unknown): number | undefined {
  return (error as { $metadata?: { httpStatusCode?: number } }).$metadata?.httpStatusCode;
}

/** Resolves with the status if the request fails with one of `statuses`. */
export async function orStatus<T, const Status extends number>(
  response: Promise<T>,
  ...statuses: Status[]
): Promise<T | Status> {
  try {
    return await response;
  } catch (error) {
    const status = statuses.find((each) => each === statusOf(error));
    if (status === undefined) throw error;
    return status;
  }
}
