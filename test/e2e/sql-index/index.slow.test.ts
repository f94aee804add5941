import { answersForExample, EXAMPLE_ANSWERS, untilIndexed } from "../../support/processes/index-queries.ts";
import {
  cluster,
  postgres,
  query,
  underLoad,
  untilStored,
  useIndexedCluster,
} from "../../support/processes/indexed-cluster.ts";
import { PASSWORD, whyNoPostgres } from "../../support/processes/postgres.ts";
import { type NodeProcess, until } from "../../support/processes/processes.ts";

if (whyNoPostgres) console.warn(`skipped the tests of the index in PostgreSQL: ${whyNoPostgres}`);

(whyNoPostgres ? describe.skip : describe)("the index in PostgreSQL", () => {
  useIndexedCluster();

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
