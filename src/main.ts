import "./core/check-node.ts";
import { loadProgram } from "./core/bundles.ts";
import { mapUncaughtErrors } from "./core/stack-traces.ts";
import { restartIfMemoryIsSmall } from "./launch/small-container.ts";

restartIfMemoryIsSmall();
mapUncaughtErrors();

const { runPlainNode } = await loadProgram<typeof import("./node/plain-node.ts")>("node/plain-node");
await runPlainNode(process.argv.slice(2));
