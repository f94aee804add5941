import { untilIndexed } from "../../support/processes/index-queries.ts";
import {
  cluster,
  postgres,
  query,
  underLoad,
  untilStored,
  useIndexedCluster,
} from "../../support/processes/indexed-cluster.ts";
import { whyNoPostgres } from "../../support/processes/postgres.ts";

if (whyNoPostgres) console.warn(`skipped the tests of the index in PostgreSQL: ${whyNoPostgres}`);

(whyNoPostgres ? describe.skip : describe)("the index in PostgreSQL", () => {
  useIndexedCluster();

  test("has all replicas after the server was stopped, killed or frozen, and requests go on meanwhile", async () => {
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
  }, 240_000);

  test("has all replicas after it was restored from an old backup", async () => {
    await postgres.stop();
    await postgres.backUp();
    await postgres.resume();
    await underLoad(untilStored(100));
    await untilIndexed(cluster, query);
    await postgres.stop();
    await postgres.restore();
    await postgres.resume();
    await untilIndexed(cluster, query);
  }, 240_000);
});
