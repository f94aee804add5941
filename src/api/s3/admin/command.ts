import type { IncomingMessage } from "node:http";
import type { AccessKey } from "../../../core/access-key.ts";
import type { S3Context } from "../../serving/context.ts";

export interface Command {
  /** The request and response bodies are encrypted (`api/schemas/envelope.ts`). */
  readonly isEncrypted?: true;
  /** Clients insist on 204 for some commands. Default: 200. */
  readonly status?: 204;
  /** Ordinary users may send this command too, so `run` must check whom it concerns. */
  readonly isForUsers?: true;
  /** Every access key may send this command, so `run` must show only what the caller may see. */
  readonly isForAllKeys?: true;
  /** `given` returns a query parameter, with commas between repeated ones, or "". The result is sent as JSON. */
  readonly run: (
    context: S3Context,
    given: (name: string) => string,
    body: string,
    caller: AccessKey,
    req: IncomingMessage,
  ) => Promise<unknown>;
}

/** The admin commands, by method and path. */
export type Commands = Readonly<Record<string, Command | undefined>>;
