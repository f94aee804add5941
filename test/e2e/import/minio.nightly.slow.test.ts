import { setTimeout as sleep } from "node:timers/promises";
import { forEachOf } from "../../../src/core/async/concurrently.ts";
import { importFully, importPartly } from "../../support/import/command.ts";
import {
  addUser,
  cask,
  check,
  ENCRYPTED,
  expectSame,
  fill,
  folders,
  inCask,
  inMinio,
  keysIn,
  minio,
  newFolder,
  relay,
  replacing,
  start,
  statusOf,
  useMinioAndCask,
} from "../../support/import/minio-site.ts";
import { eventually } from "../../support/processes/processes.ts";
import { keyOf, noise, record } from "../../support/takeover/sample.ts";
import { CASK, Server } from "../../support/takeover/server.ts";

jest.setTimeout(240_000);

useMinioAndCask();

check.each(["between two runs", "during the download"])(
  "keeps a deleted object deleted, although a rule removes its delete marker %s",
  async (moment) => {
    await start();
    // The rules make one pass in six hours.
    await cask.setWorker("lifecycle", "pause");
    await fill("history");
    const Rules = [
      { ID: "a", Status: "Enabled", Filter: {}, Expiration: { ExpiredObjectDeleteMarker: true } } as const,
    ];
    await minio.s3.putBucketLifecycleConfiguration({ Bucket: "history", LifecycleConfiguration: { Rules } });
    await importFully(minio, cask);
    await inMinio.put("history/withdrawn", "withdrawn");
    await inMinio.send("DELETE /history/withdrawn");
    const expireMarker = async () => {
      expect(await keysIn("history")).toEqual(["withdrawn"]);
      await cask.setWorker("lifecycle", "resume");
      await eventually(async () => expect(await keysIn("history")).toEqual([]), 120_000);
    };

    const download = /^GET \/history\/withdrawn/;
    if (moment === "between two runs") {
      relay.on(download, () => ({ status: 403 }));
      await importPartly(relay, cask);
      relay.passAll();
      await expireMarker();
    } else {
      relay.on(download, () => expireMarker().then(() => ({})));
    }
    await importFully(relay, cask);
    await expectSame();
  },
);

check("goes on after objects have expired in cask, and names those that the source keeps after all", async () => {
  await start();
  await fill("docs", "kept");
  await fill("history");
  for (const path of ["docs/expired", "docs/renewed", "history/expired", "history/renewed"])
    await inMinio.put(path, "old", { "x-minio-source-mtime": "2021-03-04T05:06:07Z" });
  // MinIO itself would hide these objects at once.
  const expireAfter = (days: number) => {
    const rule = `<ID>a</ID><Status>Enabled</Status><Filter/><Expiration><Days>${days}</Days></Expiration>`;
    const body = Buffer.from(`<LifecycleConfiguration><Rule>${rule}</Rule></LifecycleConfiguration>`);
    relay.on(/lifecycle/, () => ({ status: 200, body }));
  };
  expireAfter(3);
  await importFully(relay, cask);
  await inMinio.put("history/renewed", "new");
  await cask.wake("lifecycle");
  await eventually(async () => {
    expect(await keysIn("docs")).toEqual(["kept"]);
    expect((await cask.s3.listObjectVersions({ Bucket: "history" })).DeleteMarkers).toHaveLength(2);
  }, 120_000);
  await inMinio.put("docs/renewed", "new");
  await importFully(relay, cask, "--delete");
  expect(await keysIn("docs")).toEqual(["kept", "renewed"]);
  expect((await cask.send("GET /history/renewed")).body).toBe("new");

  expireAfter(30_000);
  const { output } = await importPartly(relay, cask, "--delete");
  expect(output).toContain("docs/expired: it has expired in cask");
  expect(output).toMatch(/history\/expired .*: it has expired in cask/);
});

check(
  "undoes no purged deletion in a bucket with lifecycle rules, although the last run left something out",
  async () => {
    await start({ MINIO_KMS_SECRET_KEY: undefined });
    await fill("history");
    await minio.s3.putBucketLifecycleConfiguration({
      Bucket: "history",
      LifecycleConfiguration: { Rules: [{ Status: "Enabled", Filter: { Prefix: "tmp/" }, Expiration: { Days: 3 } }] },
    });
    await importFully(minio, cask);
    await sleep(1_000); // the start of a run is rounded up to a second
    await inMinio.put("history/deleted", "1");
    await inMinio.put("history/secret", "1", ENCRYPTED);
    await importPartly(minio, cask);
    const { VersionId } = await cask.s3.headObject({ Bucket: "history", Key: "deleted" });
    await inCask.send(`DELETE /history/deleted?versionId=${VersionId}`);
    await eventually(async () => {
      await cask.cask("purge", "--all", "--yes");
      expect((await importPartly(minio, cask)).output).toContain("could undo their deletions");
    }, 120_000);
    expect(await keysIn("history")).toEqual([]);
  },
);

check("a backup restores what was imported, and a later import brings back nothing that was deleted", async () => {
  await start();
  await fill("removed");
  await addUser(inMinio, "shop", "readonly");
  await fill("docs", "SHA1");
  await fill("site");
  await fill("history", "a", "a");
  await inMinio.send("DELETE /history/a");
  await importFully(minio, cask);
  await inCask.send("DELETE /removed");
  await inCask.send("DELETE /minio/admin/v3/remove-user?accessKey=shop");
  const target = await folders.make();
  await cask.cask("backup", target);
  const restored = await Server.start(CASK, await newFolder());
  await restored.cask("restore", target);
  expect(await record(restored)).toEqual(await record(cask));

  expect((await importPartly(minio, restored)).output).toContain("from a restore or a takeover");
  expect((await restored.send("GET /removed")).status).toBe(404);
  await importPartly(minio, restored, "removed");
  expect((await restored.send("GET /removed")).status).toBe(200);
  expect((await restored.send("GET /", "", {}, keyOf("shop"))).code).toBe("InvalidAccessKeyId");
});

check("continues listings, also within the versions of an object", async () => {
  await start();
  await fill("docs");
  await fill("history");
  await forEachOf([...Array(1_010).keys()], 8, async (i) => {
    await inMinio.put(`docs/a+ ${i}`, "");
    await inMinio.put(`history/a+ ${i % 30}`, "");
  });
  expect((await importFully(minio, cask)).totals).toMatchObject({ listed: 2_020, copied: 2_020, matching: 2_020 });
});

check("obeys --rate, shows progress, and exits with 1 for what it can't do", async () => {
  await start();
  await fill("docs");
  await fill("other", "a");
  await inMinio.put("docs/a", noise(600_000));
  const beginMs = performance.now();
  expect((await importFully(minio, cask, "docs", "--rate", "0.1")).output).toContain("So far");
  expect(performance.now() - beginMs).toBeGreaterThan(5_500);
  expect(await statusOf("/other")).toBe(404);

  relay.on(/other/, (response) => ({
    ...replacing(/<Size>1</, `<Size>${2 ** 52}<`)(response),
    headers: { ...response.headers, "content-length": `${2 ** 52}` },
  }));
  expect((await importPartly(relay, cask, "--dry-run")).output).toContain("not enough space");
  expect((await importPartly(minio, cask, "absent")).output).toContain("the source has no such bucket");
  const asShop = { url: minio.url, key: keyOf("shop") };
  expect((await importPartly(asShop, cask)).output).toContain("AWS_ACCESS_KEY_ID");
  await addUser(inMinio, "shop", "readwrite");
  expect((await importPartly(asShop, cask)).output).toContain("Use MinIO's root credentials");
  expect(await keysIn("other")).toEqual(["a"]);
});
