import { Metrics } from "../../../src/api/serving/metrics.ts";
import { startNode } from "../../../src/server/node/start-node.ts";

const AS_ADMIN = { authorization: "Bearer a-long-secret" };

afterEach(() => jest.restoreAllMocks());

test("the public metrics of a node with access keys name no bucket, object, key, member or address", async () => {
  const family = jest.spyOn(Metrics.prototype, "family");
  const node = await startNode({ CASK_ACCESS_KEYS: "the-boss:a-long-secret:admin" });
  try {
    const metrics = family.mock.contexts[0] as Metrics;
    metrics.family("cask_of_members", "One for each member", "member", () => ({ "host1-disk1": 1 }));
    await fetch(`${node.url}/files/payroll/salaries`, { method: "PUT", headers: AS_ADMIN, body: "text" });
    const open = await (await fetch(`${node.url}/metrics`)).text();
    expect(open).toContain('route="files"');
    expect(open).not.toMatch(/payroll|salaries|the-boss|a-long-secret|127\.0\.0\.1|localhost|host1/);
    expect(await (await fetch(`${node.url}/metrics`, { headers: AS_ADMIN })).text()).toContain("host1-disk1");
  } finally {
    await node.stop();
  }
}, 60_000);
