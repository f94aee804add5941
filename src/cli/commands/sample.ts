import { type NodeRequest, NodeRequests } from "../../client/node-requests.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { formatCount } from "../../core/format.ts";
import { plainFetch } from "../backup/streams/plain-fetch.ts";
import type { Terminal } from "./terminal.ts";

const SAMPLE = "Hello from cask\n";

/** The nodes' own advice is to delete objects, but those of a trial have none worth deleting. */
const NO_SPACE_ADVICE =
  "the disk has less free space than CASK_KEEP_FREE, so the nodes refuse uploads. Free some space, or press Ctrl-C and " +
  "repeat the command with CASK_KEEP_FREE=10MiB in front of it";

/**
 * Stores a sample on the first node, and fetches it from the second. A failure is only reported, because the nodes
 * still run.
 */
export async function trySample(terminal: Terminal, urls: readonly string[]): Promise<void> {
  const [first, other = first] = urls as [string, string?];
  try {
    const { key, copies } = await store(first);
    terminal.note(["", `Stored a sample at ${first}: ${formatCount(copies, "replica")}, key ${key}`]);
    const fetched = await (await send(other, `/file/${key}`))?.text();
    if (fetched !== SAMPLE) throw new CaskError("INTERNAL", `${other} returned different bytes than were stored`);
    terminal.note(`Fetched it from ${other}: ${JSON.stringify(fetched)}`);
  } catch (error) {
    const isFull = error instanceof CaskError && error.code === "NO_SPACE";
    terminal.note([
      "",
      `warning: the nodes run, but the sample failed: ${isFull ? NO_SPACE_ADVICE : messageOf(error)}`,
    ]);
  }
}

async function store(url: string): Promise<{ key: string; copies: number }> {
  async function* body() {
    yield Buffer.from(SAMPLE);
  }
  const response = await send(url, "/", {
    method: "POST",
    headers: { "content-type": "application/octet-stream" },
    body,
  });
  if (!response) throw new CaskError("NOT_FOUND", `${url} is not a node of cask`);
  return JSON.parse(await response.text());
}

/** Avoids the global `fetch`, which may use a proxy that the shell names. That can't reach this machine's ports. */
function send(url: string, path: string, request: NodeRequest = {}): Promise<Response | null> {
  return new NodeRequests({ nodes: url }).send(path, { ...request, fetch: plainFetch });
}
