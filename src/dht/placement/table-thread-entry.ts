/** The program of `makeTablesInThread`. */
import { answerEach } from "../../core/threads/thread.ts";
import { makeTables } from "./table.ts";

answerEach((args: Parameters<typeof makeTables>) => makeTables(...args));
