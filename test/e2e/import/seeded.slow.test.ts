import { join } from "node:path";
import { S3 } from "@aws-sdk/client-s3";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { Application } from "../../support/import/application.ts";
import { importFully, startImport, type To } from "../../support/import/command.ts";
import { Relay } from "../../support/import/relay.ts";
import { SwitchingMove } from "../../support/import/switching.ts";
import { firstOrAll, IS_LONG_RUN } from "../../support/long-run.ts";
import { withUrls } from "../../support/machines/commands.ts";
import { Fleet } from "../../support/machines/fleet.ts";
import { PORTS, whyNoMachines } from "../../support/machines/machine.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { allEncrypted, record } from "../../support/takeover/sample.ts";
import { CASK, hasMinio, MINIO, ROOT, Server, VARIABLES } from "../../support/takeover/server.ts";

const whyNot = hasMinio() ? whyNoMachines() : "minio is not installed";
if (whyNot) console.log(`seeded imports are skipped: ${whyNot}`);
const check = whyNot ? test.skip : test;
jest.setTimeout(600_000);

const ROUNDS_COUNT = IS_LONG_RUN ? 8 : 3;
const SEEDS = Array.from({ length: 10 }, (_, i) => i + 1);

const folders = new TemporaryFolders();
afterEach(() => Server.stopAll());
afterAll(() => folders.removeAll());

/** Changes a MinIO with four drives during and between imports, some of which are killed. Resolves after the last run. */
async function move(seed: number, cask: To, roundCount: number): Promise<Server> {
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

check.each(firstOrAll(1, SEEDS))("after the last run, clients see the same on both: seed %i", async (seed) => {
  const cask = await Server.start(CASK, join(await folders.make(), "data"));
  const minio = await move(seed, cask, ROUNDS_COUNT);
  expect(await record(cask)).toEqual(allEncrypted(await record(minio)));
});

check.each(firstOrAll(1, SEEDS))(
  "no run undoes, publishes or revives anything around the switch: seed %i",
  async (seed) => {
    const newFolder = async () => join(await folders.make(), "data");
    const [minio, stranger] = await Promise.all([
      newFolder().then((folder) => Server.start(MINIO, folder)),
      newFolder().then((folder) => Server.start(MINIO, folder)),
    ]);
    await new SwitchingMove({
      seed,
      roundCount: ROUNDS_COUNT + 1,
      source: { url: minio.url, s3: minio.s3, key: ROOT, minio, hasVersioning: true, hasPolicies: true },
      stranger: { url: stranger.url, s3: stranger.s3, key: ROOT },
      folder: await newFolder(),
    }).run();
  },
);

if (IS_LONG_RUN)
  check("an import into three machines shows the same through each of them", async () => {
    const fleet = new Fleet();
    try {
      const machines = [1, 2, 3].map(() => fleet.add(1, VARIABLES));
      for (const machine of machines) machine.start(withUrls(machines));
      const credentials = { accessKeyId: ROOT.name, secretAccessKey: ROOT.secret };
      const clients = machines.map(({ host }) => {
        const url = `http://${host}:${PORTS.s3}`;
        const s3 = new S3({ endpoint: url, region: "us-east-1", forcePathStyle: true, credentials });
        return { url, s3, send: Server.prototype.send };
      });
      for (const client of clients) {
        const isReady = async () =>
          (await client.send("GET /minio/health/cluster", "", {}, null).catch(() => null))?.status === 200;
        await until("the machine is ready", isReady, 180_000);
      }
      let runCount = 0;
      const inTurn = {
        get consoleUrl() {
          return machines[runCount++ % machines.length]?.url() ?? "";
        },
      };
      const seen = await record(await move(100, inTurn, ROUNDS_COUNT - 1));
      for (const client of clients) {
        expect(await record(client)).toEqual(seen);
        client.s3.destroy();
      }
    } finally {
      await fleet.remove();
    }
  });
