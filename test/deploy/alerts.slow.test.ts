/** Runs the rules in a real Prometheus. They follow "Aggregation operators" in its manual of PromQL. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join, resolve } from "node:path";
import { freePorts } from "../support/processes/free-ports.ts";
import { eventually } from "../support/processes/processes.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const hasPrometheus = spawnSync("prometheus", ["--version"]).status === 0;
if (!hasPrometheus) console.warn("skipped the test of the alerts: prometheus is not installed");

const DAY_SECONDS = 86_400;

/** The metrics of each node, by job. */
const CLUSTERS: Record<string, string[]> = {
  production: ["cask_cluster_total 2", `cask_cluster_total 2\ncask_certificate_seconds_left ${15 * DAY_SECONDS}`],
  staging: [`cask_cluster_total 1\ncask_certificate_seconds_left ${13 * DAY_SECONDS}\ncask_files_lost 1`],
  split: ["cask_cluster_total 2", "cask_cluster_total 1"],
};

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

(hasPrometheus ? test : test.skip)(
  "with several clusters, each alert is about one of them",
  async () => {
    const nodes = createServer((req, res) => {
      const [, job = "", index] = (req.url ?? "").split("/");
      res.writeHead(200, { "content-type": "text/plain; version=0.0.4" }).end(`${CLUSTERS[job]?.[Number(index)]}\n`);
    }).listen(0, "127.0.0.1");
    await once(nodes, "listening");
    const targets = [`127.0.0.1:${(nodes.address() as AddressInfo).port}`];
    const scrapes = Object.entries(CLUSTERS).map(([job, members]) => ({
      job_name: job,
      static_configs: members.map((_, i) => ({
        targets,
        labels: { instance: `${i}`, __metrics_path__: `/${job}/${i}` },
      })),
    }));
    const config = {
      global: { scrape_interval: "1s", evaluation_interval: "1s" },
      rule_files: [resolve("deploy/monitoring/alerts.yaml")],
      scrape_configs: scrapes,
    };
    const cwd = await folders.make();
    writeFileSync(join(cwd, "prometheus.yml"), JSON.stringify(config));
    const [port] = await freePorts(1);
    const prometheus = spawn("prometheus", [`--web.listen-address=127.0.0.1:${port}`], { cwd, stdio: "ignore" });
    const exited = once(prometheus, "exit");
    try {
      await eventually(async () => {
        const response = await fetch(`http://127.0.0.1:${port}/api/v1/alerts`);
        const { data } = (await response.json()) as { data: { alerts: { labels: Record<string, string> }[] } };
        expect(data.alerts.map(({ labels }) => `${labels["alertname"]} ${labels["job"]}`).sort()).toEqual([
          "CaskCertificateExpires staging",
          "CaskClusterSplit split",
          "CaskFilesLost staging",
        ]);
      }, 60_000);
    } finally {
      prometheus.kill();
      await exited;
      nodes.close().closeAllConnections();
    }
  },
  90_000,
);
