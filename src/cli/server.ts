import { environment } from "../config/config.ts";
import { USAGE } from "../config/minio/command-line.ts";
import { serverSettings } from "../config/minio/translation.ts";
import { runNode } from "../node/run-node.ts";

/** `cask server`. `words`: those after `server`. */
export async function server(words: readonly string[]): Promise<void> {
  if (words.includes("--help") || words.includes("-h")) process.stdout.write(USAGE);
  else await runNode(() => serverSettings(words, environment()));
}
