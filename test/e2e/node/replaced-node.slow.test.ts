import type { StatusOfAll } from "../../../src/api/schemas/status.ts";
import { eventually, ProcessCluster } from "../../support/processes/processes.ts";

test("the status names the UUID of a dead plain node, and says that it is awaited once another has its address", async () => {
  const cluster = await ProcessCluster.start(2, { CASK_REPLICATION: "2", CASK_WRITE_QUORUM: "2" });
  const status = () => cluster.node(0).json<StatusOfAll>("/status/?notices");
  try {
    const lost = cluster.node(1);
    await lost.kill();
    await eventually(async () => {
      expect((await status()).notices.map(({ text }) => text).join()).toContain("needs CASK_UUID=node1");
    });
    lost.start({ CASK_UUID: "successor", CASK_DISK_BACKEND_ROOT: `${lost.settings["CASK_DISK_BACKEND_ROOT"]}-new` });
    await eventually(async () => {
      expect((await status()).recovering.join()).toContain(`the former node at ${lost.url} (run "cask remove node1"`);
    });
  } finally {
    await cluster.stop();
  }
}, 90_000);
