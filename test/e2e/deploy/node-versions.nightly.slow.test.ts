import { once } from "node:events";
import { mkdirSync, rmSync } from "node:fs";
import { get } from "node:http";
import { join, resolve } from "node:path";
import {
  describeOn,
  folder,
  type NodeVersion,
  newest,
  oldest,
  pins,
  testCluster,
  testDownloads,
  testPut,
} from "../../support/processes/node-versions.ts";
import { until } from "../../support/processes/processes.ts";
import { Server } from "../../support/takeover/server.ts";

jest.setTimeout(120_000);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const lowestPin = Object.values(pins).sort((a, b) => a.localeCompare(b, "en", { numeric: true }))[0] as string;

// CI runs the other combinations.
describeOn(oldest, testDownloads);
describeOn(newest, testCluster, testPut, testSharedPort);
if (![oldest, newest].includes(lowestPin)) describeOn(lowestPin, testCluster, testDownloads, testPut);

function testSharedPort({ program }: NodeVersion): void {
  test("a server with two drives shares its port among them, and spells ETag as Amazon does", async () => {
    for (const drive of ["drive1", "drive2"]) mkdirSync(join(folder, drive));
    const env = { MINIO_DEFAULT_BUCKETS: "docs:download" };
    try {
      const server = await Server.start([program, resolve("dist/cli/cask.js")], join(folder, "drive{1...2}"), env);
      await until("an upload succeeds", async () => (await server.send("PUT /docs/a", "a")).status === 200);
      const [response] = await once(get(`${server.url}/docs/a`), "response");
      expect(response.resume().rawHeaders).toContain("ETag");
    } finally {
      await Server.stopAll();
    }
  });
}
