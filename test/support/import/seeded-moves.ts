import { join } from "node:path";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { whyNoMachines } from "../machines/machine.ts";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { allEncrypted, record } from "../takeover/sample.ts";
import { CASK, hasMinio, MINIO, ROOT, Server } from "../takeover/server.ts";
import { Application } from "./application.ts";
import { importFully, startImport, type To } from "./command.ts";
import { Relay } from "./relay.ts";
import { SwitchingMove } from "./switching.ts";

const whyNot = hasMinio() ? whyNoMachines() : "minio is not installed";
if (whyNot) console.log(`seeded imports are skipped: ${whyNot}`);
export const check = whyNot ? test.skip : test;

export const folders = new TemporaryFolders();

/** Changes a MinIO with four drives during and between imports, some of which are killed. Resolves after the last run. */
export async function move(seed: number, cask: To, roundCount: number): Promise<Server> {
  // With CI, MinIO accepts several drives on one disk.
  const minio = await Server.start(MINIO, join(await folders.make(), "d{1...4}"), { CI: "true" });
  const application = new Application(minio, seed);
  const random = new SeededRandom(seed);
  await application.setUp();
  const relay = await Relay.start(minio.url);
  try {
    for (let round = 0; round < roundCount; round++) {
      await application.change(40);
      const { child, ended } = startImport(relay, cask, ...(random.next() < 0.5 ? ["--delete", "--yes"] : []));
      let downloadsLeft = round % 2 === 1 ? Math.ceil(12 * random.next()) : Number.POSITIVE_INFINITY;
      let changes = Promise.resolve();
      relay.change = async (line, response) => {
        if (/^GET \/(?!minio)\w+\//.test(line) && --downloadsLeft === 0) child.kill("SIGKILL");
        // The listing is outdated when it arrives.
        if (line.includes("prefix=&")) {
          changes = changes.then(() => application.change(5));
          await changes;
        }
        return response;
      };
      await ended;
      relay.passAll();
      await changes;
    }
  } finally {
    relay.close();
  }
  await importFully(minio, cask, "--delete", "--yes");
  const { totals } = await importFully(minio, cask, "--delete", "--yes");
  expect(totals).toMatchObject({ copied: 0, updated: 0, settings: 0, deleted: 0, matching: totals.listed });
  return minio;
}

export function testMoves(seeds: readonly number[], roundCount: number): void {
  check.each(seeds)("after the last run, clients see the same on both: seed %i", async (seed) => {
    const cask = await Server.start(CASK, join(await folders.make(), "data"));
    const minio = await move(seed, cask, roundCount);
    expect(await record(cask)).toEqual(allEncrypted(await record(minio)));
  });
}

export function testSwitches(seeds: readonly number[], roundCount: number): void {
  check.each(seeds)("no run undoes, publishes or revives anything around the switch: seed %i", async (seed) => {
    const newFolder = async () => join(await folders.make(), "data");
    const [minio, stranger] = await Promise.all([
      newFolder().then((folder) => Server.start(MINIO, folder)),
      newFolder().then((folder) => Server.start(MINIO, folder)),
    ]);
    await new SwitchingMove({
      seed,
      roundCount: roundCount + 1,
      source: { url: minio.url, s3: minio.s3, key: ROOT, minio, hasVersioning: true, hasPolicies: true },
      stranger: { url: stranger.url, s3: stranger.s3, key: ROOT },
      folder: await newFolder(),
    }).run();
  });
}
