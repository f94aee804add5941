#!/usr/bin/env node
import "../core/check-node.ts";
import { keepYoungGenerationSmall } from "../core/memory/young-generation.ts";
import { mapUncaughtErrors } from "../core/stack-traces.ts";
import { restartIfMemoryIsSmall } from "../launch/small-container.ts";

mapUncaughtErrors();

// MinIO's image also takes `minio server …`, and switches such as --quiet before `server`.
const args = process.argv.slice(process.argv[2] === "minio" ? 3 : 2);
const commandAt = args.findIndex((arg) => !/^(-q|--quiet|--json|--anonymous|--(no-)?compat)$/.test(arg));

// Imported only now: an old Node.js can't load the modules.
if (args[commandAt] === "server") {
  restartIfMemoryIsSmall();
  keepYoungGenerationSmall(); // until the node serves: loading modules or a takeover would leave it large
  const { server } = await import("./server.ts");
  await server(args.toSpliced(commandAt, 1));
} else if (args[commandAt] === "mc") {
  const { main } = await import("./mc/main.ts");
  await main(args.toSpliced(commandAt, 1));
} else {
  keepYoungGenerationSmall();
  const { run } = await import("./run.ts");
  await run(process.argv);
}
