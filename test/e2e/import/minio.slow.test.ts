import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer, text } from "node:stream/consumers";
import AdmZip from "adm-zip";
import { makeZip } from "client-zip";
import { ABSENT_KEY } from "../../../src/cli/import/source/anonymous.ts";
import { DAY_MS } from "../../../src/core/limits.ts";
import { allow, deny, forEverybody, policy } from "../../support/access/policies.ts";
import { tagging } from "../../support/import/application.ts";
import { importFully, importPartly } from "../../support/import/command.ts";
import {
  addUser,
  cask,
  check,
  ENCRYPTED,
  expectSame,
  fill,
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
import type { Relay, Relayed } from "../../support/import/relay.ts";
import { eventually, until } from "../../support/processes/processes.ts";
import { keyOf, noise, record, versionsOf, Writer } from "../../support/takeover/sample.ts";
import { MINIO, Server } from "../../support/takeover/server.ts";

jest.setTimeout(240_000);

useMinioAndCask();

check("keeps all that a takeover keeps, only reads, and downloads nothing in a dry or repeated run", async () => {
  await start({}, { MINIO_COMPRESSION_ENABLE: "on", MINIO_COMPRESSION_ALLOW_ENCRYPTION: "on" });
  await inMinio.objects();
  await inMinio.versions();
  await inMinio.settings();
  await inMinio.people();
  await fill(
    "odd",
    "a b+c%20&d=e?f#g",
    "日本語/😀",
    "\uffee",
    'quote"<>',
    "back\\slash",
    " x ",
    "line\nfeed\r",
    "d/",
    "007",
  );
  await inMinio.put("odd/metadata", "", { "x-amz-meta-a+b": "<1>" });
  // An anonymous request for a key that does not exist tests a bucket policy.
  const isProbe = (line: string) => line.endsWith(`/${ABSENT_KEY}`);
  const downloads = () =>
    relay.requests.splice(0).filter((line) => /^GET \/(?!minio)\w+\//.test(line) && !isProbe(line));

  const dryRun = await importFully(relay, cask, "--dry-run");
  expect(dryRun.output).toContain("There is enough space");
  expect(downloads()).toEqual([]);
  expect((await cask.s3.listBuckets()).Buckets ?? []).toEqual([]);
  expect((await cask.send("GET /", "", {}, keyOf("shop"))).code).toBe("InvalidAccessKeyId");

  const { totals } = await importFully(relay, cask);
  expect(totals).toMatchObject({ copied: dryRun.totals.copied, matching: totals.listed });
  expect(relay.requests.splice(0).filter((line) => !/^(GET|HEAD) /.test(line))).toEqual([]);
  await expectSame();
  expect((await cask.s3.headObject({ Bucket: "docs", Key: "parts.txt", PartNumber: 2 })).ContentLength).toBe(5_000);
  expect((await cask.send("PUT /empty/over-quota", noise(1_001))).status).toBeGreaterThanOrEqual(400);

  expect((await importFully(relay, cask, "--delete")).totals).toMatchObject({
    copied: 0,
    updated: 0,
    settings: 0,
    deleted: 0,
  });
  expect(downloads()).toEqual([]);
  await inCask.put("odd/ignored-acl", "a", { "x-amz-acl": "public-read" });
  expect(await statusOf("/odd/ignored-acl", null)).toBe(403);
});

check("reports deleted objects, buckets, users and policies, and deletes them only with --delete", async () => {
  await start();
  await fill("docs", "SHA1", "deleted", "renamed");
  await fill("history", "a", "a");
  await inMinio.people();
  await importFully(minio, cask);
  await inMinio.send("DELETE /docs/deleted");
  await inMinio.send("DELETE /history", "", { "x-minio-force-delete": "true" });
  await inMinio.send("DELETE /minio/admin/v3/remove-user?accessKey=shop");
  await inMinio.send("DELETE /minio/admin/v3/remove-canned-policy?name=web");
  const before = await record(cask);

  const { output } = await importPartly(minio, cask);
  for (const subject of ["docs/deleted", "the bucket history", "the access key shop", "the policy web"])
    expect(output).toContain(`Deleted in the source: ${subject}`);
  await importFully(minio, cask, "--delete", "--dry-run");
  await importFully(await Server.start(MINIO, await newFolder()), cask, "--delete");
  expect(await record(cask)).toEqual(before);

  await importFully(minio, cask, "--delete");
  expect(await statusOf("/history")).toBe(404);
  expect((await cask.send("GET /minio/admin/v3/list-canned-policies")).body).not.toContain('"web"');

  await fill("history", "a");
  await fill("site");
  await inMinio.put("docs/deleted", "again");
  await minio.s3.copyObject({
    Bucket: "docs",
    Key: "renamed",
    CopySource: "docs/renamed",
    MetadataDirective: "REPLACE",
    Metadata: { a: "b" },
  });
  await addUser(inMinio, "shop", "readonly");
  await importFully(minio, cask);
  await expectSame();
});

check("undoes nothing that clients did in cask, even after their deletions are purged", async () => {
  await start();
  await fill("docs", "SHA1", "changed", "deleted", "tagged", "tagged-and-gone");
  await fill("history", "destroyed", "hidden");
  await fill("site", "public/a", "private/a");
  await fill("removed");
  await inMinio.send("PUT /site?policy", forEverybody(allow("GetObject", "site/*")));
  await inMinio.send("PUT /vault", "", { "x-amz-bucket-object-lock-enabled": "true" });
  await inMinio.put("vault/held", "1");
  await inMinio.people();
  await importFully(minio, cask);

  await inCask.put("docs/changed", "by a client");
  await inCask.put("docs/added", "by a client");
  for (const key of ["tagged", "tagged-and-gone"]) await inCask.send(`PUT /docs/${key}?tagging`, tagging("client"));
  await inCask.send("PUT /docs?tagging", tagging("client"));
  await inCask.send("PUT /vault/held?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>");
  const { VersionId } = await cask.s3.headObject({ Bucket: "history", Key: "destroyed" });
  for (const path of [
    "docs/deleted",
    "history/hidden",
    `history/destroyed?versionId=${VersionId}`,
    "site?policy",
    "removed",
  ])
    await inCask.send(`DELETE /${path}`);
  await inCask.send("DELETE /minio/admin/v3/remove-user?accessKey=operator");
  await inCask.admin("add-user?accessKey=member", { secretKey: "another-secret", status: "enabled" });
  await inCask.admin("set-user-status?accessKey=former&status=enabled");
  await inCask.admin("add-canned-policy?name=web", policy(allow("GetObject", "docs/*")));
  const switched = await record(cask);

  for (const path of ["docs/changed", "docs/deleted", "docs/tagged", "history/hidden"]) await inMinio.put(path, "late");
  await inMinio.send("DELETE /docs/tagged-and-gone");
  await inMinio.send("DELETE /docs/SHA1");
  await inMinio.send("DELETE /minio/admin/v3/remove-user?accessKey=former");
  expect((await importPartly(minio, cask, "--delete")).output).toContain("docs/deleted: it was changed in cask");
  expect(await record(cask)).toEqual(switched);

  await eventually(async () => {
    await cask.cask("purge", "--all", "--yes");
    expect((await importPartly(minio, cask, "--delete")).output).toContain("the bucket history: clients have changed");
  }, 120_000);
  expect(await record(cask)).toEqual(switched);
});

check("after the first switch, existing users stay, while other buckets and new users go on", async () => {
  await start();
  await fill("docs", "a");
  await fill("site", "a");
  await inMinio.admin("add-canned-policy?name=web", policy(allow("GetObject", "docs/*")));
  for (const name of ["shop", "member", "former"]) await addUser(inMinio, name, "web");
  for (const writer of [inMinio, inCask]) {
    await writer.admin("add-canned-policy?name=script", policy(allow("PutObject GetObject", "site/* docs/*")));
    await addUser(writer, "scripted", "script");
  }
  await importFully(minio, cask);
  await inCask.put("docs/own", "own");
  await inCask.send("DELETE /minio/admin/v3/remove-user?accessKey=scripted");

  await inMinio.send("DELETE /minio/admin/v3/remove-user?accessKey=former");
  await inMinio.admin("set-user-status?accessKey=member&status=disabled");
  await inMinio.admin("add-canned-policy?name=web", policy(allow("GetObject", "site/*")));
  await addUser(inMinio, "operator", "readonly");
  await inMinio.put("docs/late", "not for the former user");
  await inMinio.send("DELETE /site/a");
  const { output } = await importPartly(minio, cask, "--delete");
  for (const subject of [
    "the policy web",
    "the user member",
    "the access key former",
    "the user scripted",
    "docs/late",
  ])
    expect(output).toContain(`${subject}: `);
  for (const name of ["shop", "member", "former", "operator"]) expect(await statusOf("/docs/a", name)).toBe(200);
  expect(await statusOf("/docs/a", "scripted")).toBe(403);
  expect(await keysIn("docs")).toEqual(["a", "own"]);
  expect(await keysIn("site")).toEqual([]);
});

check("a bucket that is deleted in cask and named starts afresh, and users follow the source again", async () => {
  await start();
  await fill("history", "changed", "deleted");
  await addUser(inMinio, "former", "readonly");
  await importFully(minio, cask);
  await inCask.put("history/smoke-test", "1");
  await inMinio.put("history/changed", "2");
  await inMinio.send("DELETE /history/deleted");
  await inMinio.send("DELETE /minio/admin/v3/remove-user?accessKey=former");
  expect((await importPartly(minio, cask, "--delete")).output).toContain("To start afresh, delete the bucket in cask");

  for (const { Key, VersionId } of await versionsOf(cask, "history"))
    await cask.s3.deleteObject({ Bucket: "history", Key, VersionId });
  await inCask.send("DELETE /history");
  expect((await importPartly(minio, cask, "--delete")).output).toContain("To start afresh, import it by name");
  const forecast = await importFully(minio, cask, "history", "--delete", "--dry-run");
  expect(forecast.output).toContain("so it would start afresh");
  expect(forecast.output).toContain("Would delete: the access key former");
  expect(await statusOf("/history")).toBe(404);
  expect(await statusOf("/", "former")).toBe(200);

  const { output } = await importFully(minio, cask, "history", "--delete");
  expect(output).toContain("the bucket history was deleted in cask and is named, so it starts afresh");
  expect(output).toContain("users and policies follow the source again");
  expect(await statusOf("/", "former")).toBe(403);

  await fill("gone");
  await importFully(minio, cask);
  for (const writer of [inMinio, inCask]) await writer.send("DELETE /gone");
  expect((await importFully(minio, cask, "gone")).output).toContain("no longer counts as switched");
  await addUser(inMinio, "shop", "readonly");
  await importFully(minio, cask);
  await inMinio.send("DELETE /minio/admin/v3/remove-user?accessKey=shop");
  await inMinio.put("history/changed", "3");
  await importFully(minio, cask, "--delete");
  await expectSame();
});

check("users stay as they are if a fresh start is refused, or another bucket is still switched", async () => {
  await start();
  await fill("history");
  await fill("docs");
  await addUser(inMinio, "former", "readonly");
  await importFully(minio, cask);
  await inMinio.send("DELETE /minio/admin/v3/remove-user?accessKey=former");
  const expectFrozenUsers = async (from: Server | Relay, message: string) => {
    const { output } = await importPartly(from, cask, "history", "--delete");
    expect(await statusOf("/", "former")).toBe(200);
    expect(output).toContain(message);
    expect(output).not.toContain("follow the source again");
  };

  await inCask.send("DELETE /history");
  relay.on(/history\?versions/, () => ({ status: 403, body: Buffer.from("") }));
  await expectFrozenUsers(relay, "the bucket history: the source answered 403");
  expect(await statusOf("/history")).toBe(404);

  await inCask.send("PUT /history");
  await expectFrozenUsers(minio, "an empty bucket with this name, but with other settings");

  await inCask.send("DELETE /history");
  await inCask.put("docs/own", "own");
  await expectFrozenUsers(minio, "so it starts afresh");
});

check("warns that a Deny binds signed requests, where it advises to set a policy by hand", async () => {
  await start();
  await fill("inbox", "secret/a");
  const withDeny = forEverybody(allow("PutObject", "inbox/*"), deny("GetObject", "inbox/secret/*"));
  await inMinio.send("PUT /inbox?policy", withDeny);
  await fill("plain");
  await inMinio.send("PUT /plain?policy", forEverybody(allow("PutObject", "plain/*")));

  const { output } = await importPartly(minio, cask);
  expect(output).toMatch(/bucket inbox: .* also binds signed requests/);
  expect(output).toMatch(/bucket plain: .* after the last run$/m);
  await inCask.send("PUT /inbox?policy", withDeny);
  expect((await minio.send("GET /inbox/secret/a")).status).toBe(200);
  expect(await statusOf("/inbox/secret/a")).toBe(403);
});

check("names a user that a script has created on both, and a policy that the source is not seen to apply", async () => {
  await start();
  for (const writer of [inMinio, inCask]) await addUser(writer, "scripted", "readonly");
  await importFully(minio, cask);
  await importFully(await Server.start(MINIO, await newFolder()), cask, "--delete");
  await inMinio.send("DELETE /minio/admin/v3/remove-user?accessKey=scripted");
  await fill("inbox");
  await inMinio.send("PUT /inbox?policy", forEverybody(allow("PutObject", "inbox/*")));
  await fill("site");
  await inMinio.send("PUT /site?policy", forEverybody(allow("GetObject", "site/*")));
  await fill("uploads");
  const asMcSetsIt = forEverybody(allow("PutObject", "uploads/*"), allow("ListBucketMultipartUploads", "uploads"));
  await inMinio.send("PUT /uploads?policy", asMcSetsIt);
  relay.on(/cask-import-probe/, () => ({ status: 401, body: Buffer.from("log in first") }));

  const { output } = await importPartly(relay, cask, "--delete");
  expect(output).toContain("the access key scripted: it was created in cask");
  for (const bucket of ["inbox", "site"]) {
    expect(output).toContain(`the policy of the bucket ${bucket}: the source was not seen`);
    expect(await statusOf(`/${bucket}?policy`)).toBe(404);
  }
  await importPartly(minio, cask);
  for (const bucket of ["site", "uploads"]) expect(await statusOf(`/${bucket}?policy`)).toBe(200);
});

check("keeps the limits of service accounts that an older MinIO exports without them", async () => {
  await start();
  await fill("docs", "SHA1");
  await fill("site", "private/a");
  await inMinio.people();
  const ending = { targetUser: "shop", accessKey: "ENDING", secretKey: keyOf("ENDING").secret };
  await inMinio.admin("add-service-account", { ...ending, expiration: new Date(Date.now() + DAY_MS).toISOString() });
  relay.on(/export-iam/, async ({ body }) => {
    const files = ["policies", "users", "groups", "svcaccts", "user_mappings", "group_mappings"].map((file) => {
      const name = `iam-assets/${file}.json`;
      const entries = JSON.parse(new AdmZip(body).readAsText(name));
      for (const account of file === "svcaccts" ? Object.values(entries) : [])
        Object.assign(account as object, { claims: null, expiration: undefined });
      return { name, input: JSON.stringify(entries) };
    });
    return { body: await buffer(makeZip(files)) };
  });
  await importFully(relay, cask);
  await expectSame();
  // Today's export has all limits, and finds nothing to change.
  expect((await importFully(minio, cask)).totals.settings).toBe(0);
});

check("imports no users that could reach another server's bucket of the same name", async () => {
  await start();
  await fill("docs", "a");
  await importFully(minio, cask);
  const staging = await Server.start(MINIO, await newFolder());
  await staging.s3.createBucket({ Bucket: "docs" });
  await addUser(new Writer(staging), "shop", "readonly");
  expect((await importPartly(staging, cask)).output).toContain("they could reach the bucket docs");
  expect(await statusOf("/docs/a", "shop")).toBe(403);
});

check("keeps what a client writes while the same object is on its way", async () => {
  await start();
  await fill("docs", "a");
  relay.on(/^GET \/docs\/a/, () => inCask.put("docs/a", "by a client").then(() => ({})));
  await importPartly(relay, cask);
  expect((await cask.send("GET /docs/a")).body).toBe("by a client");
});

check("adds no delete marker without --yes once a run with --delete has succeeded", async () => {
  await start();
  await fill("history", "a");
  await importFully(minio, cask, "--delete");
  await inMinio.send("DELETE /history/a");
  expect((await importPartly(minio, cask, "--delete")).output).toContain("An earlier run has finished the move");
  expect((await cask.send("GET /history/a")).status).toBe(200);
  await importFully(minio, cask, "--delete", "--yes");
  expect((await cask.send("GET /history/a")).status).toBe(404);
});

check("deletes nothing after a failed or incomplete listing", async () => {
  await start();
  await fill("docs", "a", "deleted");
  await fill("history", "a", "deleted");
  await inMinio.send("DELETE /history/deleted");
  await addUser(inMinio, "shop", "readonly");
  await importFully(minio, cask);
  const before = await record(cask);
  relay.on(/^GET \/$/, replacing(/<Bucket>.*<\/Bucket>/, ""));
  await importFully(relay, cask, "--delete");
  relay.on(/versions=/, replacing(/<DeleteMarker>.*<\/DeleteMarker>/, ""));
  await importPartly(relay, cask, "--delete", "--yes");

  await inMinio.send("DELETE /docs/deleted");
  for (const fault of [
    () => ({ status: 403 }),
    ({ body }: Relayed) => ({ body: body.subarray(0, -30) }),
    replacing(/<IsTruncated>false/, "<IsTruncated>true"),
    replacing(/<(Contents|Version)>.*?<\/\1>/, ""),
  ]) {
    relay.on(/metadata=true|export-iam/, fault);
    await importPartly(relay, cask, "--delete", "--yes");
  }
  expect(await record(cask)).toEqual(before);
  expect(await statusOf("/docs/a", "shop")).toBe(200);
});

check("stores no damaged or truncated bytes, and lets no older version become current", async () => {
  await start();
  await fill("history", "a");
  await inMinio.put("history/a", noise(300_000));
  await inMinio.put("history/kms", noise(1_000), { "x-amz-server-side-encryption": "aws:kms" });
  await inMinio.putParts("history", "parts", [noise(5 * 2 ** 20), noise(3)]);
  let seed = 0;
  for (const fault of [({ body }: Relayed) => ({ body: noise(body.length, `${seed++}`) }), () => ({ isCut: true })]) {
    relay.on(/^GET \/history\/\w+\?versionId=[\w-]+$/, (response) => (response.body.length > 1 ? fault(response) : {}));
    expect((await importPartly(relay, cask)).output).toContain("history/parts");
    expect(await keysIn("history")).toEqual([]);
  }
  await importFully(minio, cask);
  await expectSame();
});

check("makes nothing more readable", async () => {
  await start({ MINIO_KMS_SECRET_KEY: undefined });
  await fill("docs", "a");
  await inMinio.put("docs/secret", "secret", ENCRYPTED);
  await inCask.admin("add-canned-policy?name=taken", policy(allow("*", "*")));
  await addUser(inCask, "operator", "readwrite");
  await inMinio.admin("add-canned-policy?name=taken", policy(allow("PutObject", "docs/*")));
  await inMinio.admin("add-canned-policy?name=web", policy(allow("GetObject", "docs/*")));
  await addUser(inMinio, "member", "taken");
  await addUser(inMinio, "shop", "web");
  await addUser(inMinio, "operator", "writeonly");
  await inMinio.admin("add-service-account", {
    targetUser: "operator",
    accessKey: "CHILD",
    secretKey: keyOf("CHILD").secret,
  });
  for (const flags of [["--dry-run"], []]) {
    const { output } = await importPartly(minio, cask, ...flags);
    for (const subject of ["docs/secret: it is encrypted", "the user member", "the service account CHILD"])
      expect(output).toContain(subject);
  }
  expect(await keysIn("docs")).toEqual(["a"]);
  expect(await statusOf("/docs/a", "member")).toBe(403);
  expect(await statusOf("/docs/a", "CHILD")).toBe(403);
  expect(await statusOf("/docs/a", "shop")).toBe(200);

  const untranslatable = deny("GetObject", "docs/*", { StringEquals: { "ldap:user": "ann" } });
  await inMinio.admin("add-canned-policy?name=web", policy(allow("GetObject", "docs/*"), untranslatable));
  expect((await importPartly(minio, cask)).output).toContain("the user shop");
  expect(await statusOf("/docs/a", "shop")).toBe(403);
});

check("publishes nothing that the source deleted before its bucket became public", async () => {
  await start();
  await fill("site", "secret", "page");
  await importFully(minio, cask);
  await inMinio.send("DELETE /site/secret");
  await inMinio.send("PUT /site?policy", forEverybody(allow("GetObject", "site/*")));
  expect((await importPartly(minio, cask)).output).toContain("the policy of the bucket site");
  expect(await statusOf("/site/secret", null)).toBe(403);
  await importFully(minio, cask, "--delete");
  expect(await statusOf("/site/page", null)).toBe(200);
});

check("changes no bucket that was there before, and fills an empty one with the same settings", async () => {
  await start();
  for (const bucket of ["used", "public", "empty"]) {
    await fill(bucket, "a");
    await inCask.send(`PUT /${bucket}`);
  }
  await inCask.put("used/own", "own");
  await inCask.send("PUT /public?policy", forEverybody(allow("GetObject", "public/*")));
  await importPartly(minio, cask, "--delete");
  expect(await keysIn("used")).toEqual(["own"]);
  expect(await keysIn("public")).toEqual([]);
  expect(await keysIn("empty")).toEqual(["a"]);
  await inCask.put("used/shared", "a", { "x-amz-acl": "public-read" });
  expect(await statusOf("/used/shared", null)).toBe(200);

  await inCask.put("public/a", "own");
  await inCask.send("DELETE /public/a");
  await inCask.send("DELETE /public");
  await importFully(minio, cask, "public");
  expect(await keysIn("public")).toEqual(["a"]);
});

check("causes no notifications, also in a later run", async () => {
  const notified: string[] = [];
  const webhook = createServer(async (req, res) => {
    const { Key } = JSON.parse((await text(req)) || "{}");
    if (req.url === "/cask" && Key) notified.push(Key);
    res.end();
  }).unref();
  await once(webhook.listen(0, "127.0.0.1"), "listening");
  const sendingTo = (path: string) => ({
    MINIO_NOTIFY_WEBHOOK_ENABLE_APP: "on",
    MINIO_NOTIFY_WEBHOOK_ENDPOINT_APP: `http://127.0.0.1:${(webhook.address() as AddressInfo).port}${path}`,
  });
  await start(sendingTo("/cask"), sendingTo("/minio"));
  await fill("docs", "a", "b");
  await minio.s3.putBucketNotificationConfiguration({
    Bucket: "docs",
    NotificationConfiguration: {
      QueueConfigurations: [
        { QueueArn: "arn:minio:sqs::APP:webhook", Events: ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"] },
      ],
    },
  });
  await importFully(minio, cask);
  await inMinio.put("docs/a", "changed");
  await inMinio.send("DELETE /docs/b");
  await importFully(minio, cask, "--delete");
  await inCask.put("docs/new", "new");
  await until("the upload is notified", async () => notified.includes("docs/new"));
  expect(notified).toEqual(["docs/new"]);
  webhook.close();
});
