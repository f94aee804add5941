#!/usr/bin/env node
import "../core/check-node.ts";
import { setFlagsFromString } from "node:v8";

// V8 frees the buffers of a transfer when the young generation is full. At its first size, that is early.
setFlagsFromString("--semi-space-growth-factor=1");

// Imported only now: an old Node.js can't load the modules.
const { run } = await import("./run.ts");
await run(process.argv);
