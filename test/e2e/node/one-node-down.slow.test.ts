import { ProcessCluster } from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
afterEach(() => cluster.stop());

const post = (text: string) => fetch(cluster.node(0).url, { method: "POST", body: Buffer.from(text) });

test("a node stays ready if its uploads fail only because another one is down, but not if it is alone", async () => {
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "3" });
  for (const [stopped, readiness] of [
    [2, 200],
    [1, 503],
  ] as const) {
    await cluster.node(stopped).stop();
    for (let i = 0; i < 4; i++) expect((await post(`${stopped} ${i}`)).status).toBe(503);
    expect((await fetch(`${cluster.node(0).url}/readyz`)).status).toBe(readiness);
  }
});
