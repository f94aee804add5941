import { randomBytes } from "node:crypto";
import { Fleet } from "../../support/machines/fleet.ts";
import { ROOT } from "../../support/machines/machine.ts";
import { giveOwnLinks } from "../../support/machines/own-links.ts";
import { startMachines } from "../../support/parallel-use/servers.ts";
import { whyNoNamespaces } from "../../support/processes/namespaces.ts";
import { until } from "../../support/processes/processes.ts";

const reason = whyNoNamespaces();
if (reason) console.log(`busy links: skipped, ${reason}`);

const COUNT = 12;
const SIZE_BYTES = 1_500_000;

(reason ? test.skip : test)(
  "uploads that exceed the links all succeed, and each replica is sent once",
  async () => {
    const fleet = new Fleet();
    const machines = [1, 2, 3].map(() => fleet.add(1, { CASK_GOSSIP_PROFILE: "lan" }));
    const links = giveOwnLinks(fleet, 78);
    const headers = { authorization: `Bearer ${ROOT.secret}` };
    const post = () => fetch(`${machines[0]?.url()}/`, { method: "POST", headers, body: randomBytes(SIZE_BYTES) });
    try {
      await startMachines(fleet);
      // The third replica is late for so long that the other machines compare their blobs several times.
      links.limit(1, 40);
      links.limit(2, 10);
      const before = links.receivedBytes(2);
      const answers = await Promise.all(Array.from({ length: COUNT }, post));
      expect(answers.filter(({ ok }) => !ok)).toEqual([]);
      await until("the third machine has all replicas", async () => {
        const metrics = await (await fetch(`${machines[2]?.url()}/metrics`, { headers })).text();
        return new RegExp(`^cask_keys\\b.* ${COUNT}$`, "m").test(metrics);
      });
      expect((links.receivedBytes(2) - before) / (COUNT * SIZE_BYTES)).toBeLessThan(1.3);
    } finally {
      await fleet.remove();
      links.remove();
    }
  },
  300_000,
);
