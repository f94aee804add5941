import { setDefaultHighWaterMark } from "node:stream";
import { setFlagsFromString } from "node:v8";
import { SystemClock } from "../async/clock.ts";
import { KIB } from "../limits.ts";
import { memorySizes } from "./budget.ts";
import { limitBufferGarbage, processHeap } from "./buffer-garbage.ts";
import { keepYoungGenerationSmall } from "./young-generation.ts";

/** With this mark, an upload that waits for memory holds one chunk of its body instead of two. */
const SMALL_HIGH_WATER_MARK_BYTES = 16 * KIB;

/** Makes Node.js prefer less memory to more speed, for the rest of this process. */
export function runFrugally(): void {
  keepYoungGenerationSmall();
  setFlagsFromString("--no-maglev"); // this compiler only shortens the warm-up, and leaves up to 60 MiB behind
  setFlagsFromString("--invocation-count-for-turbofan=750"); // so the other compiler begins after a quarter of the calls
  // Optimizing the WebAssembly of the HTTP client would take 30 MiB.
  setFlagsFromString("--no-wasm-dynamic-tiering");
  setFlagsFromString("--no-wasm-tier-up");
  setFlagsFromString("--no-parallel-scavenge"); // waking threads takes longer than collecting a small generation
  setDefaultHighWaterMark(false, SMALL_HIGH_WATER_MARK_BYTES);
  limitBufferGarbage(processHeap(), memorySizes().garbageBytes, new SystemClock());
}
