import { execFile, spawnSync } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { startNode } from "../../../../src/server/node/start-node.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const run = promisify(execFile);
const TOKEN = "secret-of-admin";
const SCRIPT = "test/support/clients/use-generated-client.py";

const hasGenerator = spawnSync("openapi-python-client", ["--version"]).status === 0;
if (!hasGenerator) console.log("generated client: skipped, openapi-python-client is not installed");

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

(hasGenerator ? test : test.skip)(
  "a generated Python client has every operation, and stores, lists and fetches a blob and an object",
  async () => {
    const folder = await folders.make();
    const node = await startNode({
      CASK_BACKEND: "disk",
      CASK_DISK_BACKEND_ROOT: await folders.make(),
      CASK_KEEP_FREE: "16MiB",
      CASK_ACCESS_KEYS: `admin:${TOKEN}:admin`,
    });
    try {
      const description = await (await fetch(`${node.url}/openapi.json`)).text();
      writeFileSync(join(folder, "openapi.json"), description);
      await run("openapi-python-client", ["generate", "--path", "openapi.json", "--meta", "none"], { cwd: folder });

      const modules = readdirSync(join(folder, "cask_client/api/default")).filter((name) => !name.startsWith("__"));
      expect(modules.length).toBe(description.match(/"operationId"/g)?.length);

      const env = { PATH: process.env["PATH"], PYTHONPATH: folder };
      await run("python3", [SCRIPT, node.url, TOKEN], { env });
    } finally {
      await node.stop();
    }
  },
  120_000,
);
