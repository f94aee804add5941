import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ProcessCluster, until } from "../../support/processes/processes.ts";

const missing = ["rsync", "sqlite3"].filter((tool) => spawnSync(tool, ["--version"]).error);
if (missing.length > 0) console.warn(`skipped: a backup needs ${missing.join(" and ")}`);

const LARGE = "a large file ".repeat(100_000);

/** Returns the documented commands, for other folders. */
function commands(data: string, backup: string): string[] {
  const section = readFileSync("docs/plain-nodes.md", "utf8").split("## Copy a data folder")[1] as string;
  const lines = section.split("\n## ")[0]?.match(/^ {4,}(rsync|sqlite3) .*$/gm) ?? [];
  return lines.map((line) =>
    line.trim().replaceAll("/var/lib/cask/data", data).replaceAll("/var/backups/cask", backup),
  );
}

(missing.length > 0 ? test.skip : test)(
  "the documented commands back up a running node, and restore names and bytes in an empty cluster",
  async () => {
    const [old, next] = await Promise.all([ProcessCluster.start(1), ProcessCluster.start(3)]);
    try {
      const from = old.node(0);
      const to = next.node(0);
      const put = (name: string, body: string) => fetch(`${from.url}/files/docs/${name}`, { method: "PUT", body });
      for (const [name, body] of [
        ["small", "a small file"],
        ["large", LARGE],
        ["deleted", "x"],
      ] as const)
        await put(name, body);
      await fetch(`${from.url}/files/docs/deleted`, { method: "DELETE" });
      const backup = join(to.root, "../backup");
      mkdirSync(backup);
      const run = (command: string) => execFileSync("sh", ["-c", command]);
      const [saveNames, saveLarge, saveSmall] = commands(from.root, backup) as [string, string, string];
      for (const command of [saveNames, saveLarge, saveSmall]) run(command);
      await to.stop();
      for (const name of readdirSync(to.root)) if (name.startsWith("files.sqlite")) rmSync(join(to.root, name));
      run(commands(to.root, backup)[3] as string);
      to.start();
      await next.untilMet();
      const other = next.node(1);
      const text = async (name: string) => (await fetch(`${other.url}/files/docs/${name}`)).text();
      await until("another node has the names", async () => (await text("small")) === "a small file");
      expect(await text("large")).toBe(LARGE);
      for (const node of [to, other])
        expect(await node.json("/files/docs/")).toMatchObject({ files: [{ name: "large" }, { name: "small" }] });
    } finally {
      await Promise.all([old.stop(), next.stop()]);
    }
  },
  60_000,
);
