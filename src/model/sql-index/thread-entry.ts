/** The program of `IndexThread`. Answers each call with one result. */
import { workerData } from "node:worker_threads";
import { messageOf } from "../../core/errors.ts";
import { answerEach } from "../../core/threads/thread.ts";
import { openDatabase } from "./database.ts";
import { IndexTables } from "./tables.ts";
import type { IndexCall, IndexLogin, IndexResult } from "./thread.ts";

const { url, env, authorities } = workerData as IndexLogin;

// Each thread has its own default authorities.
if (authorities) process.getBuiltinModule("node:tls").setDefaultCACertificates(authorities);

let tables: IndexTables | undefined;

answerEach(async ({ name, args }: IndexCall): Promise<IndexResult> => {
  try {
    tables ??= await IndexTables.open(await openDatabase(url, env));
    const method = tables[name] as (...args: readonly unknown[]) => Promise<unknown>;
    return { value: await method.apply(tables, args as unknown[]) };
  } catch (error) {
    return { error: messageOf(error) };
  }
});
