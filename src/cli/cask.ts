#!/usr/bin/env node
import "../core/check-node.ts";
import { loadProgram } from "../core/bundles.ts";
import { mapUncaughtErrors } from "../core/stack-traces.ts";
import { restartIfMemoryIsSmall } from "../launch/small-container.ts";

mapUncaughtErrors();

// MinIO's image also takes `minio server …`, and switches such as --quiet before `server`.
const args = process.argv.slice(process.argv[2] === "minio" ? 3 : 2);
const commandAt = args.findIndex((arg) => !/^(-q|--quiet|--json|--anonymous|--(no-)?compat)$/.test(arg));

if (args[commandAt] === "server") {
  restartIfMemoryIsSmall();
  const { server } = await loadProgram<typeof import("./server.ts")>("cli/server");
  await server(args.toSpliced(commandAt, 1));
} else if (args[commandAt] === "mc") {
  const { main } = await loadProgram<typeof import("./mc/main.ts")>("cli/mc/main");
  await main(args.toSpliced(commandAt, 1));
} else {
  const { run } = await loadProgram<typeof import("./run.ts")>("cli/run");
  await run(process.argv);
}
