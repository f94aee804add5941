import { writeFileSync } from "node:fs";
import { cliReference } from "./cli-reference.ts";

writeFileSync("docs/cli-reference.md", cliReference());
