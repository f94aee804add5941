import { setTimeout as sleep } from "node:timers/promises";
import { answersForExample, EXAMPLE_ANSWERS, untilIndexed } from "../../support/processes/index-queries.ts";
import { PASSWORD, PostgresServer, whyNoPostgres } from "../../support/processes/postgres.ts";
import { fetchFile, type NodeProcess, ProcessCluster, post, until } from "../../support/processes/processes.ts";

if (whyNoPostgres) console.warn(`skipped the tests of the index in PostgreSQL: ${whyNoPostgres}`);

const REQUEST_LIMIT_MS = 2_000;

(whyNoPostgres ? describe.skip : describe)("the index in PostgreSQL", () => {
  let postgres: PostgresServer;
  let cluster: ProcessCluster;
  const query = (sql: string) => postgres.query(sql);
  let stored = 0;

  beforeAll(async () => {
    postgres = await PostgresServer.start({ language: "en-US" });
    cluster = await ProcessCluster.start(3, { CASK_INDEX: postgres.url, CASK_WRITE_QUORUM: "2" });
  }, 60_000);
  afterAll(async () => {
    await cluster?.stop();
    await postgres?.remove();
  });

  /**
   * Stores and fetches blobs until the work is done. No request may fail or wait for the database.
   */
  async function underLoad(work: Promise<unknown>): Promise<void> {
    let isDone = false;
    const clients = cluster.nodes.slice(0, 2).map(async (node) => {
      while (!isDone) {
        const startedMs = performance.now();
        const { status, key } = await post(node, Buffer.from(`blob ${stored++}`));
        expect([status, (await fetchFile(node, key)).status]).toEqual([200, 200]);
        expect(performance.now() - startedMs).toBeLessThan(REQUEST_LIMIT_MS);
        await sleep(5);
      }
    });
    const working = work.finally(() => {
      isDone = true;
    });
    await Promise.all([working, ...clients]);
  }

  test("has all replicas after the server was stopped, killed or frozen, and no request notices", async () => {
    await underLoad(sleep(1_000));
    await untilIndexed(cluster, query);
    const faults = [
      async () => {
        await postgres.stop();
        await sleep(2_000);
        await postgres.resume();
      },
      async () => {
        await postgres.stop("SIGQUIT");
        await postgres.resume();
      },
      async () => {
        postgres.freeze();
        await sleep(4_000);
        postgres.freeze("SIGCONT");
      },
    ];
    for (const fault of faults) {
      await underLoad(fault());
      await untilIndexed(cluster, query);
    }
  }, 240_000);

  test("has all replicas after it was restored from an old backup", async () => {
    await postgres.stop();
    await postgres.backUp();
    await postgres.resume();
    const before = stored;
    await underLoad(sleep(2_000));
    await untilIndexed(cluster, query);
    await postgres.stop();
    await postgres.restore();
    await postgres.resume();
    expect(stored).toBeGreaterThan(before);
    await untilIndexed(cluster, query);
  }, 240_000);

  test("has all replicas after a node was killed, and after statements were lost", async () => {
    const third = cluster.node(2) as NodeProcess;
    await underLoad(sleep(500).then(() => third.kill()));
    await query("DELETE FROM cask_replicas WHERE node = 'node2' AND key < 'sha1:8'");
    third.start();
    await cluster.untilMet();
    await untilIndexed(cluster, query);
  }, 240_000);

  test("does not reveal its password, also if that is wrong", async () => {
    const node = cluster.node(0);
    await node.stop();
    node.start({ CASK_INDEX: postgres.url.replace(PASSWORD, "a-wrong-password") });
    await until("the node reports the error", async () => node.output.includes("password authentication failed"));
    const pages = ["/status/", "/config/", "/log/", "/"].map(async (path) => (await fetch(node.url + path)).text());
    const shown = cluster.nodes.map(({ output }) => output).join("") + (await Promise.all(pages)).join("");
    expect(shown).not.toMatch(new RegExp(`${PASSWORD}|a-wrong-password`));
  }, 60_000);

  test("gives the right answers to the queries in docs/operations.md", async () => {
    expect(await answersForExample(cluster, query)).toEqual(EXAMPLE_ANSWERS);
  });
});
