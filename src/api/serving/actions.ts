/**
 * Carries out each action of the console once. A browser repeats a request whose connection was reset without telling
 * the page, and people click twice or reload. The repetition would be refused, because the action has already changed
 * what it expects. So each action has an id, and a repetition gets the outcome of the first request.
 */

import { hash } from "node:crypto";
import type { IncomingMessage } from "node:http";
import type { Clock } from "../../core/async/clock.ts";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { WAIT_MAX_MS } from "../../core/async/request-limit.ts";
import { CaskError } from "../../core/errors.ts";
import { PEER_ASK_TIMEOUT_MS } from "../../core/limits.ts";
import type { Random } from "../../core/random.ts";
import type { Cluster } from "../../dht/cluster/cluster.ts";
import type { Message } from "../../dht/peer/messages.ts";
import { PATH } from "../../dht/peer/protocol.ts";
import type { Access } from "../access/access.ts";
import { STATUS_OF_CODE } from "../http/transfer/responses.ts";

/** An action is `unknown` to a node that has not seen it, or on which it has failed. */
export type ActionState = "done" | "running" | "unknown";

/** Asks whether another node has carried out an action. */
export const ACTION_MESSAGE: Message<{ readonly digest: string }, ActionState> = {
  path: PATH.action,
  parseRequest: (json) => ({ digest: String(json["digest"]) }),
  parseAnswer: ({ state }) => (state === "done" || state === "running" ? state : "unknown"),
  stallMs: PEER_ASK_TIMEOUT_MS,
};

/** A node remembers so many of the latest actions, which takes about 1 MiB. */
export const REMEMBERED_MAX_COUNT = 10_000;

const ASK_AGAIN_MS = 200;

export interface ActionsOptions {
  readonly access: Pick<Access, "keyFor">;
  readonly cluster: Pick<Cluster, "view">;
  readonly clock: Pick<Clock, "nowMs" | "sleep">;
  readonly random: Pick<Random, "hex">;
}

type Request = Pick<IncomingMessage, "method" | "url" | "headers">;

export class Actions {
  private readonly options: ActionsOptions;
  private readonly running = new KeyedMutex();
  /** The digests of the actions that have succeeded, the oldest first. */
  private readonly done = new Set<string>();

  constructor(options: ActionsOptions) {
    this.options = options;
  }

  newId(): string {
    return this.options.random.hex(16);
  }

  /**
   * Runs `work`, unless the same access key has sent the same request with this id before, and it has succeeded.
   * Resolves with false in that case. A failed action runs again. The request must have been authorized.
   */
  async once(req: Request, id: string | undefined, work: () => Promise<unknown>): Promise<boolean> {
    if (id === undefined) {
      await work();
      return true;
    }
    const sender = this.options.access.keyFor(req)?.name;
    const digest = hash("sha256", JSON.stringify([sender, req.method, req.url, id]), "base64url");
    try {
      return await this.running.run(digest, async () => {
        if (this.done.has(digest)) return false;
        await work();
        this.remember(digest);
        return true;
      });
    } catch (error) {
      // Behind a load balancer, the first request may have gone to another node.
      if (isRefusal(error) && (await this.isDoneElsewhere(digest))) return false;
      throw error;
    }
  }

  /** Answers another node. */
  stateOf(digest: string): ActionState {
    if (this.done.has(digest)) return "done";
    return this.running.isBusy(digest) ? "running" : "unknown";
  }

  private remember(digest: string): void {
    this.done.add(digest);
    if (this.done.size <= REMEMBERED_MAX_COUNT) return;
    const [oldest] = this.done;
    this.done.delete(oldest as string);
  }

  /** A node that does not answer counts as not having done it. The refusal still describes the present state then. */
  private async isDoneElsewhere(digest: string): Promise<boolean> {
    const { cluster, clock } = this.options;
    const deadlineMs = clock.nowMs() + WAIT_MAX_MS;
    while (clock.nowMs() < deadlineMs) {
      const liveNodes = cluster.view().nodes.filter(({ live }) => live);
      const states = await Promise.all(
        liveNodes.map(({ peer }) => peer.member?.ask(ACTION_MESSAGE, { digest }).catch(() => "unknown")),
      );
      if (states.includes("done")) return true;
      if (!states.includes("running")) return false;
      await clock.sleep(ASK_AGAIN_MS);
    }
    throw new CaskError(
      "DONT_KNOW",
      "another node is still carrying out this request: send it again to get its outcome",
    );
  }
}

function isRefusal(error: unknown): boolean {
  return error instanceof CaskError && STATUS_OF_CODE[error.code] < 500;
}
