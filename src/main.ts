import "./core/check-node.ts";
import { loadProgram } from "./core/bundles.ts";
import { mapUncaughtErrors } from "./core/stack-traces.ts";
import { restartIfMemoryIsSmall } from "./server/launch/small-container.ts";

restartIfMemoryIsSmall();
mapUncaughtErrors();

const { runPlainNode } = await loadProgram<typeof import("./server/node/plain-node.ts")>("server/node/plain-node");
await runPlainNode(process.argv.slice(2));
