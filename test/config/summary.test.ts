import { loadConfig } from "../../src/config/config.ts";
import { summaryOf } from "../../src/config/summary.ts";

test.each([
  [{ CASK_DISK_BACKEND_ROOT: "/mnt/a" }, "is in /mnt/a. Each object has 3 replicas, and an upload needs 2 of them"],
  [{ CASK_BACKEND: "memory" }, "is lost when the node stops"],
  [{}, "Other machines can connect, and everybody may read and write"],
  [{ CASK_HOST: "127.0.0.1" }, "Only this machine"],
  [{ CASK_HOST: "127.0.0.1", CASK_S3_API_HOST: "::", CASK_S3_API_PORT: "9000" }, "Other machines"],
  [{ CASK_ADMIN_KEY: "boss:secret-of-boss" }, "clients need an access key"],
  [{ CASK_ACCESS_KEYS: "anonymous::read" }, '"read" for all buckets'],
])("a node with %j logs: %s", (env, text) => {
  expect(summaryOf(loadConfig(env).config, { replication: 3, writeQuorum: 2 })).toContain(text);
});
