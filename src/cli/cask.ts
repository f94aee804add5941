#!/usr/bin/env node
import "../core/check-node.ts";
import { keepYoungGenerationSmall } from "../core/memory/young-generation.ts";

keepYoungGenerationSmall();

// Imported only now: an old Node.js can't load the modules.
const { run } = await import("./run.ts");
await run(process.argv);
