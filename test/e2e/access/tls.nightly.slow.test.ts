import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { freePorts } from "../../support/processes/free-ports.ts";
import { NodeProcess, until } from "../../support/processes/processes.ts";
import { ask, folders, followTlsPage, hasMet, testThePage } from "../../support/processes/tls-site.ts";

afterAll(() => folders.removeAll());

testThePage(
  "a running cluster changes to TLS with the settings of docs/plain-nodes.md",
  async () => {
    const folder = await folders.make();
    const [port, gossipPort] = (await freePorts(2)).map(String) as [string, string];
    const { run, clients, expiry } = followTlsPage(folder, port);
    const [, documented = ""] = /```ini\n(.*?)```/s.exec(readFileSync("docs/plain-nodes.md", "utf8")) ?? [];

    const nodes = [1, 2, 3].map((i) => {
      const settings = documented
        .replace("10.0.0.1", `10.0.0.${i}`)
        .replaceAll("10.0.0.", "127.0.0.")
        .replaceAll("8080", port)
        .replaceAll("/etc/cask/certs", join(folder, `host${i}`));
      const more = { CASK_HOST: `127.0.0.${i}`, CASK_PORT: port, CASK_GOSSIP_PORT: gossipPort, CASK_KEEP_FREE: "1MiB" };
      const root = { CASK_DISK_BACKEND_ROOT: join(folder, `data${i}`), CASK_GOSSIP_PROFILE: "local" };
      return new NodeProcess(`node${i}`, { ...parseEnv(settings), ...more, ...root });
    });
    const ca = join(folder, "ca.pem");
    try {
      for (const node of nodes) {
        const urls = ["CASK_BASE_URL", "CASK_NEIGHBORS"] as const;
        const plain = urls.map((name) => [name, node.settings[name]?.replaceAll("https:", "http:")]);
        node.start({ ...Object.fromEntries(plain), CASK_SSL_CERT: "", CASK_SSL_KEY: "" });
      }
      const before = `http://127.0.0.1:${port}/files/docs/before`;
      await until("a file is stored", async () => (await fetch(before, { method: "PUT", body: "before" })).ok);
      for (const node of nodes) {
        await node.stop();
        node.start();
        await until("the node is ready", async () => (await ask(node, "/readyz", ca)).status === 200);
      }
      for (const node of nodes) await until("all nodes have joined", () => hasMet(node, ca, 2));
      let output = "";
      await until("all commands succeed", async () => {
        output = run(clients);
        return true;
      });
      expect(output).toContain(readFileSync(ca, "utf8"));
      expect(output).toContain(`https://127.0.0.3:${port}`);
      expect((await ask(nodes[2] as NodeProcess, "/files/docs/before", ca)).bytes.toString()).toBe("before");
      expect(run(expiry)).toMatch(/^notAfter=/);
    } finally {
      await Promise.all(nodes.map((node) => node.kill()));
    }
  },
  90_000,
);
