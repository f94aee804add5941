#!/usr/bin/env node
import "../core/runtime/check-node.ts";
import { loadProgram } from "../core/runtime/bundles.ts";
import { mapUncaughtErrors } from "../core/runtime/stack-traces.ts";
import { restartIfMemoryIsSmall } from "../server/launch/small-container.ts";

mapUncaughtErrors();

// MinIO's image also takes `minio server …`, and switches such as --quiet before `server`.
const args = process.argv.slice(process.argv[2] === "minio" ? 3 : 2);
const commandAt = args.findIndex((arg) => !/^(-q|--quiet|--json|--anonymous|--(no-)?compat)$/.test(arg));

if (args[commandAt] === "server") {
  restartIfMemoryIsSmall();
  const { server } = await loadProgram<typeof import("./commands/server.ts")>("cli/commands/server");
  await server(args.toSpliced(commandAt, 1));
} else if (args[commandAt] === "mc") {
  const { main } = await loadProgram<typeof import("./commands/mc/main.ts")>("cli/commands/mc/main");
  await main(args.toSpliced(commandAt, 1));
} else {
  const { run } = await loadProgram<typeof import("./commands/run.ts")>("cli/commands/run");
  await run(process.argv);
}
