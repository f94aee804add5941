/**
 * The shipped timeout of a drive must end before the status stops waiting for its test write.
 * @real-timeouts
 */
import type { StatusOfAll } from "../../../src/api/schemas/status.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { FileStore } from "../../../src/dht/storage/disk/file-store.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test("the first status request after an idle drive began to hang reports a problem", async () => {
  // A node that lacks CPU time gives its drive longer, and the status does not wait for that.
  const clock = Object.assign(new SystemClock(), { mayLag: false });
  const settings = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: await folders.make(), CASK_KEEP_FREE: "0" };
  const node = await startNode(settings, { clock });
  const thaw = Promise.withResolvers<void>();
  jest.spyOn(FileStore.prototype, "probe").mockReturnValue(thaw.promise);
  try {
    const { notices } = (await (await fetch(`${node.url}/status/?notices`)).json()) as StatusOfAll;
    expect(notices).toContainEqual(
      expect.objectContaining({ level: "bad", text: expect.stringContaining("fail or hang") }),
    );
  } finally {
    thaw.resolve();
    await node.stop();
  }
});
