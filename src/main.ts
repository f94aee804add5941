import "./core/check-node.ts";
import { mapUncaughtErrors } from "./core/stack-traces.ts";
import { restartIfMemoryIsSmall } from "./launch/small-container.ts";

restartIfMemoryIsSmall();
mapUncaughtErrors();

// Imported only now: an old Node.js can't load the modules.
const { runNode } = await import("./node/run-node.ts");
const { SUPERVISED } = await import("./node/supervised.ts");
await runNode({ isSupervised: process.argv[2] === SUPERVISED });
