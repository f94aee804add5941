import { pathTo } from "../../api/schemas/routes.ts";
import type { Retirement } from "../../api/schemas/status.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import { post, timeoutMsOf } from "./operations.ts";
import type { Terminal } from "./terminal.ts";

const POLL_MS = 2_000;
const POLLS_PER_NOTE = 5;
const REFUSALS = ["BAD_REQUEST", "NOT_FOUND", "UNAUTHORIZED", "FORBIDDEN"] as const;

export interface RetireOptions {
  readonly timeout: string;
  readonly force?: boolean;
}

/** Waits until the machine can be switched off for good. Returns false after the timeout. */
export async function retire(cask: Cask, terminal: Terminal, name: string, options: RetireOptions): Promise<boolean> {
  const clock = new SystemClock();
  const begunMs = clock.nowMs();
  const endMs = begunMs + timeoutMsOf(options.timeout);
  let force = options.force === true;
  const ask = (machine: string) => {
    const waitedMs = Math.floor(clock.nowMs() - begunMs);
    return post<Retirement>(cask, pathTo("retire"), { machine, force, waited_ms: String(waitedMs) });
  };
  let progress = await ask(name);
  if (progress.warning) terminal.note(`warning: ${progress.warning}`);
  let noted = "";
  for (let polls = 0; progress.state !== "done" && clock.nowMs() < endMs; polls++) {
    if (polls % POLLS_PER_NOTE === 0 && progress.text !== noted) {
      noted = progress.text;
      terminal.note(noted.split("\n"));
    }
    // The operator has not accepted the loss of nodes that fail during the drain.
    if (progress.state === "draining") force = false;
    await clock.sleep(POLL_MS);
    progress = await ask(progress.machine).catch((error: unknown) => {
      if (REFUSALS.some((code) => hasCode(error, code))) throw error;
      return { ...progress, text: messageOf(error) }; // the node may be restarting
    });
  }
  const isDone = progress.state === "done";
  const advice = `${name} is not retired yet. Don't switch it off, and run this command again`;
  await terminal.result(progress, [...progress.text.split("\n"), ...(isDone ? [] : [advice])]);
  return isDone;
}
