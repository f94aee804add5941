import { hash } from "node:crypto";
import * as fs from "node:fs";
import { until } from "../../support/processes/processes.ts";
import { fuzzVolume } from "../../support/takeover/fuzz.ts";
import { allEncrypted, record, versionsOf } from "../../support/takeover/sample.ts";
import { CASK, ROOT, Server } from "../../support/takeover/server.ts";
import {
  at,
  check,
  contentOf,
  expectMinioCompat,
  filesIn,
  folders,
  newFolder,
  sample,
  statusOf,
  useMinioVolume,
  volume,
} from "../../support/takeover/volume-site.ts";

jest.setTimeout(180_000);

useMinioVolume();

check("a backup restores version ids and MinIO's behaviour, and exports the uploaded bytes", async () => {
  const first = await Server.start(CASK, volume);
  const backup = await newFolder();
  const exported = await newFolder();
  await first.cask("backup", backup);
  await first.stop();
  await first.cask("restore", backup, "--to", exported);
  const objects = [...sample.uploaded].filter(([path]) => !path.endsWith("/"));
  expect(contentOf(exported)).toMatchObject(
    Object.fromEntries(objects.map(([path, bytes]) => [path, hash("sha1", bytes)])),
  );
  const second = await Server.start(CASK, await newFolder());
  await second.cask("restore", backup, "--keys");
  expect(await record(second)).toEqual(allEncrypted(sample.seen));
  await expectMinioCompat(second);
});

check("drives that are added later serve everything without the first one", async () => {
  await (await Server.start(CASK, volume)).stop();
  const added = [await folders.make(), await folders.make()];
  const grown = await Server.start(CASK, volume, {}, ...added);
  await grown.cask("wait");
  await grown.stop();
  fs.rmSync(volume, { recursive: true });
  const rest = await Server.start(CASK, volume, {}, ...added);
  await until("uploads work", async () => (await statusOf(rest, "/minio/health/cluster", null)) === 200);
  expect(await versionsOf(rest, "history")).toEqual((sample.seen["history"] as { versions: unknown }).versions);
  await expectMinioCompat(rest);
});

check("a metadata rebuild keeps the ids and the order of imported versions", async () => {
  const first = await Server.start(CASK, volume);
  const before = await versionsOf(first, "history");
  await first.stop();
  for (const name of filesIn(volume)) if (name.startsWith(".cask/files.sqlite")) fs.rmSync(at(name));
  const cask = await Server.start(CASK, volume);
  await cask.send("PUT /history");
  await cask.s3.putBucketVersioning({ Bucket: "history", VersioningConfiguration: { Status: "Enabled" } });
  await (
    await fetch(`${cask.consoleUrl}/files-found/`, {
      method: "POST",
      headers: { authorization: `Bearer ${ROOT.secret}` },
    })
  ).text();
  expect(await versionsOf(cask, "history")).toEqual(before);
});

check("in a pod, the copy waits if MinIO has just written to the volume", async () => {
  const cask = await Server.launch(CASK, volume, { KUBERNETES_SERVICE_HOST: "127.0.0.1" });
  await until("it says why it waits", async () => cask.output.includes("strategy: Recreate"), 60_000);
  expect(fs.existsSync(at(".cask"))).toBe(false);
  await cask.stop();
  expect(await cask.exited).toBe(0);
});

check("mutated files give an error or the right bytes", async () => {
  expect((await fuzzVolume(volume, 1, 450)).errors).toBeGreaterThan(200);
});
