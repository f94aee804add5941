import { PostgresServer } from "./postgres.ts";
import { fetchFile, ProcessCluster, post, until } from "./processes.ts";

/** Shorter than the timeout of a database call, so that a request that waits for a frozen database fails the test. */
const STORED_WITHIN_MS = 25_000;

export let postgres: PostgresServer;
export let cluster: ProcessCluster;
export const query = (sql: string) => postgres.query(sql);
let stored = 0;

export async function untilStored(count: number): Promise<void> {
  const wanted = stored + count;
  await until(`${count} more blobs are stored`, async () => stored >= wanted, STORED_WITHIN_MS);
}

/** Stores and fetches blobs until the work is done. No request may fail. */
export async function underLoad(work: Promise<unknown>): Promise<void> {
  let isDone = false;
  const clients = cluster.nodes.slice(0, 2).map(async (node) => {
    while (!isDone) {
      const { status, key } = await post(node, Buffer.from(`blob ${stored++}`));
      expect(status).toBe(200);
      expect((await fetchFile(node, key)).status).toBe(200);
    }
  });
  const working = work.finally(() => {
    isDone = true;
  });
  await Promise.all([working, ...clients]);
}

/** Starts PostgreSQL and three nodes that write to it, for all tests of a group. */
export function useIndexedCluster(): void {
  beforeAll(async () => {
    postgres = await PostgresServer.start({ language: "en-US" });
    cluster = await ProcessCluster.start(3, { CASK_INDEX: postgres.url, CASK_WRITE_QUORUM: "2" });
  }, 60_000);
  afterAll(async () => {
    await cluster?.stop();
    await postgres?.remove();
  });
}
