import type { ServerResponse } from "node:http";
import { CaskError } from "../../../core/errors.ts";

export const VIEWERS_MAX_COUNT = 200;

/** A viewer that has not read this much is disconnected. Its browser connects again. */
export const BUFFERED_MAX_BYTES = 256 * 1024;

/** Browsers that receive server-sent events. */
export class Viewers {
  private readonly responses = new Set<ServerResponse>();

  get count(): number {
    return this.responses.size;
  }

  /** Starts an event stream. Throws OVERLOADED if there are too many viewers. */
  add(res: ServerResponse): void {
    if (this.count >= VIEWERS_MAX_COUNT) {
      throw new CaskError("OVERLOADED", `${VIEWERS_MAX_COUNT} dashboards are open on this node; use another node`);
    }
    res.writeHead(200, { "content-type": "text/event-stream", "x-accel-buffering": "no" }); // for nginx
    res.flushHeaders();
    this.responses.add(res);
    res.once("close", () => this.responses.delete(res));
  }

  send(event: string): void {
    for (const res of this.responses) {
      if (res.writableLength > BUFFERED_MAX_BYTES) res.destroy();
      else res.write(event);
    }
  }

  end(): void {
    for (const res of this.responses) res.end();
  }
}
