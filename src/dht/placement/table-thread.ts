import { programModule } from "../../core/runtime/program-files.ts";
import { Thread } from "../../core/threads/thread.ts";
import type { makeTables, Tables } from "./table.ts";

/** Runs `makeTables` in a thread of its own, because it can take longer than requests may wait. */
export function makeTablesInThread(...args: Parameters<typeof makeTables>): Promise<Tables> {
  const thread = new Thread<typeof args, Tables>(programModule("dht/placement/table-thread-entry"));
  return thread.ask(args).finally(() => thread.close());
}
