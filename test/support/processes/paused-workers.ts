import { type NodeProcess, SECRET, until } from "./processes.ts";

/** Runs `work` while a background worker, such as "scrub" or "repair", takes no step on these nodes. */
export async function whilePaused(worker: string, nodes: readonly NodeProcess[], work: () => Promise<void>) {
  try {
    for (const node of nodes) {
      await switchWorker(node, worker, "pause");
      await until(`${worker} has finished its step on ${node.name}`, async () => {
        const { workers } = await node.status();
        return workers.some(({ name, state }) => name === worker && state === "paused");
      });
    }
    await work();
  } finally {
    for (const node of nodes) await switchWorker(node, worker, "resume");
  }
}

async function switchWorker(node: NodeProcess, worker: string, action: "pause" | "resume"): Promise<void> {
  const response = await fetch(`${node.url}/workers/${worker}/${action}/`, {
    method: "POST",
    headers: { "x-cask-cluster-secret": SECRET, "content-type": "application/json" },
    body: "{}",
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${node.name} did not ${action} ${worker}: ${text}`);
}
