import { nightly } from "../../support/long-run.ts";
import { answersForExample, EXAMPLE_ANSWERS, untilIndexed } from "../../support/processes/index-queries.ts";
import { PASSWORD, PostgresServer, whyNoPostgres } from "../../support/processes/postgres.ts";
import { fetchFile, type NodeProcess, ProcessCluster, post, until } from "../../support/processes/processes.ts";

if (whyNoPostgres) console.warn(`skipped the tests of the index in PostgreSQL: ${whyNoPostgres}`);

/** Shorter than the timeout of a database call, so that a request that waits for a frozen database fails the test. */
const STORED_WITHIN_MS = 25_000;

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

  async function untilStored(count: number): Promise<void> {
    const wanted = stored + count;
    await until(`${count} more blobs are stored`, async () => stored >= wanted, STORED_WITHIN_MS);
  }

  /** Stores and fetches blobs until the work is done. No request may fail. */
  async function underLoad(work: Promise<unknown>): Promise<void> {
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

  nightly(test)(
    "has all replicas after the server was stopped, killed or frozen, and requests go on meanwhile",
    async () => {
      await underLoad(untilStored(50));
      await untilIndexed(cluster, query);
      const faults = [
        async () => {
          await postgres.stop();
          await untilStored(200);
          await postgres.resume();
        },
        async () => {
          await postgres.stop("SIGQUIT");
          await postgres.resume();
        },
        async () => {
          postgres.freeze();
          await untilStored(200);
          postgres.freeze("SIGCONT");
        },
      ];
      for (const fault of faults) {
        await underLoad(fault());
        await untilIndexed(cluster, query);
      }
    },
    240_000,
  );

  nightly(test)(
    "has all replicas after it was restored from an old backup",
    async () => {
      await postgres.stop();
      await postgres.backUp();
      await postgres.resume();
      await underLoad(untilStored(100));
      await untilIndexed(cluster, query);
      await postgres.stop();
      await postgres.restore();
      await postgres.resume();
      await untilIndexed(cluster, query);
    },
    240_000,
  );

  test("has all replicas after a node was killed, and after statements were lost", async () => {
    const third = cluster.node(2) as NodeProcess;
    await underLoad(untilStored(30).then(() => third.kill()));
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

  test("gives the right answers to the queries in docs/sql-index.md", async () => {
    expect(await answersForExample(cluster, query)).toEqual(EXAMPLE_ANSWERS);
  });
});
