import { fetchFile, type NodeProcess } from "./processes.ts";

/**
 * A node waits about a second for a peer, and then rightly answers without it. On a busy machine, any process can stall for
 * that long. These functions repeat a request only after a sign of a stall, so a wrong answer still fails at once.
 */

const PEER_WAIT_MS = 1_000;
const ATTEMPTS_MAX_COUNT = 5;

/** Downloads a blob, and tries again only after a 503 that names a timeout of one of the `running` nodes. */
export async function fetchWithoutStall(node: NodeProcess, key: string, running: readonly NodeProcess[]) {
  for (let attempt = 1; ; attempt++) {
    const response = await fetchFile(node, key);
    const isBlamed = ({ url }: NodeProcess) => response.bytes.includes(`${url} (did not respond in time)`);
    const hasStalled = response.status === 503 && running.some(isBlamed);
    if (!hasStalled || attempt === ATTEMPTS_MAX_COUNT) return response;
  }
}

/**
 * Returns the result of the first run of `requests` that was too quick to contain such a timeout, whatever that
 * result is, or else that of the last run. `settle` precedes each run, and lets the cluster catch up.
 */
export async function withoutStall<T>(
  settle: () => Promise<void>,
  requests: (attempt: number) => Promise<T>,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    await settle();
    const startedMs = performance.now();
    const result = await requests(attempt);
    if (performance.now() - startedMs < PEER_WAIT_MS || attempt === ATTEMPTS_MAX_COUNT) return result;
  }
}
