import "./core/runtime/check-node.ts";
import { loadProgram } from "./core/runtime/bundles.ts";
import { mapUncaughtErrors } from "./core/runtime/stack-traces.ts";
import { restartIfMemoryIsSmall } from "./server/launch/small-container.ts";

restartIfMemoryIsSmall();
mapUncaughtErrors();

const { runPlainNode } = await loadProgram<typeof import("./server/node/plain-node.ts")>("server/node/plain-node");
await runPlainNode(process.argv.slice(2));
