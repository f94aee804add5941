import { S3 } from "@aws-sdk/client-s3";
import { check, folders, move, testMoves, testSwitches } from "../../support/import/seeded-moves.ts";
import { withUrls } from "../../support/machines/commands.ts";
import { Fleet } from "../../support/machines/fleet.ts";
import { PORTS } from "../../support/machines/machine.ts";
import { until } from "../../support/processes/processes.ts";
import { allEncrypted, record } from "../../support/takeover/sample.ts";
import { ROOT, Server, VARIABLES } from "../../support/takeover/server.ts";

jest.setTimeout(600_000);

const ROUNDS_COUNT = 8;
const SEEDS = Array.from({ length: 10 }, (_, i) => i + 1);
afterEach(() => Server.stopAll());
afterAll(() => folders.removeAll());

testMoves(SEEDS, ROUNDS_COUNT);
testSwitches(SEEDS, ROUNDS_COUNT);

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
    const seen = allEncrypted(await record(await move(100, inTurn, ROUNDS_COUNT - 1)));
    for (const client of clients) {
      expect(await record(client)).toEqual(seen);
      client.s3.destroy();
    }
  } finally {
    await fleet.remove();
  }
});
