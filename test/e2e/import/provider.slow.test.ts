import { hash } from "node:crypto";
import { DEFAULTS } from "../../../src/model/buckets/settings.ts";
import { allow, deny, forEverybody } from "../../support/access/policies.ts";
import { tagging, versioning } from "../../support/import/application.ts";
import { importFully, importPartly } from "../../support/import/command.ts";
import { failure, type HostedBucket, type Provider } from "../../support/import/provider.ts";
import {
  anonymousStatusOf,
  bodyOf,
  cask,
  hasSetting,
  inCask,
  keysIn,
  LIFECYCLE,
  name,
  provider,
  refuseAnonymous,
  startProvider,
  testGuardedByProxy,
  testPublishedWithoutPolicy,
  useProvider,
} from "../../support/import/provider-site.ts";
import { keyOf } from "../../support/takeover/sample.ts";
import { ROOT } from "../../support/takeover/server.ts";

jest.setTimeout(120_000);

useProvider();
const publicPolicy = () => forEverybody(allow("GetObject", `${name}/*`));
const withKeyOf = (account: string) => ({ url: provider.url, key: keyOf(account) });

describe("after a client has changed a bucket", () => {
  test.each([
    ["an upload", () => inCask.put(`${name}/own`, "own")],
    ["a deletion", () => inCask.send(`DELETE /${name}/touched`)],
    ["tags of an object", () => inCask.send(`PUT /${name}/touched?tagging`, tagging("client"))],
    ["a setting", () => inCask.send(`PUT /${name}?tagging`, tagging("client"))],
  ])("by %s, an import only adds new keys", async (_title, change) => {
    const bucket = provider.add(name, { touched: "1", changed: "1", deleted: "1" });
    await importFully(provider, cask);
    await change();
    bucket.objects.set("changed", { body: "2" }).set("added", { body: "2" }).delete("deleted");
    bucket.settings["lifecycle"] = LIFECYCLE;

    const { output } = await importPartly(provider, cask, "--delete");
    for (const subject of [`${name}/changed`, "the deletion of 1 version", "the lifecycle rules"])
      expect(output).toContain(`Left out: ${subject}`);
    expect(await bodyOf("changed")).toBe("1");
    expect(await bodyOf("deleted")).toBe("1");
    expect(await bodyOf("added")).toBe("2");
    expect(await hasSetting("lifecycle")).toBe(false);
  });

  test("an import adds nothing that is public only in cask, and deletes no bucket", async () => {
    const bucket = provider.add(name, { page: "1" });
    provider.add(`${name}-other`);
    bucket.settings["policy"] = publicPolicy();
    provider.servesAnonymously = true;
    provider.intercept = (asked) => refuseAnonymous(asked, asked.bucket !== name);
    await importFully(provider, cask);
    await inCask.put(`${name}/own`, "own");

    delete bucket.settings["policy"];
    bucket.objects.set("secret", { body: "2" });
    expect((await importPartly(provider, cask)).output).toContain(`${name}/secret: `);
    provider.accounts.get(ROOT.name)?.delete(name);
    expect((await importPartly(provider, cask, "--delete")).output).toContain("the source has deleted it");
    expect(await keysIn()).toEqual(["own", "page"]);
  });

  test("only by sending its policy again in another spelling, the import goes on", async () => {
    const bucket = provider.add(name, { page: "1" });
    bucket.settings["policy"] = publicPolicy();
    provider.servesAnonymously = true;
    await importFully(provider, cask);
    await inCask.send(
      `PUT /${name}?policy`,
      forEverybody({ Sid: "", ...allow("GetObject", `${name}/*`), Action: "s3:GetObject" }),
    );
    bucket.objects.set("page", { body: "2" });
    await importFully(provider, cask);
    expect(await bodyOf("page")).toBe("2");
  });

  test("its own objects are no difference, and a bucket that it has filled again does not start afresh", async () => {
    provider.add(name, { a: "1" });
    await importFully(provider, cask);
    await inCask.put(`${name}/own`, "own");
    await importFully(provider, cask, "--delete");
    for (const path of ["/a", "/own", ""]) await inCask.send(`DELETE /${name}${path}`);
    await inCask.send(`PUT /${name}`);
    await inCask.put(`${name}/own`, "own");
    await importPartly(provider, cask, name, "--delete");
    expect(await keysIn()).toEqual(["own"]);
  });

  test("during a run, that run overwrites and deletes nothing more", async () => {
    const bucket = provider.add(name, { changed: "1", deleted: "1" });
    await importFully(provider, cask);
    bucket.objects.set("changed", { body: "2" }).delete("deleted");
    provider.intercept = async ({ key, query }) => {
      if (key === "changed" && query.size === 0) await inCask.put(`${name}/own`, "own");
      return undefined;
    };
    await importPartly(provider, cask, "--delete");
    expect(await bodyOf("changed")).toBe("1");
    expect(await bodyOf("deleted")).toBe("1");
  });
});

describe("at one address", () => {
  test.each(["Provider", "VERSITYGW"])("a second %s with the same key deletes and overwrites nothing", async (kind) => {
    provider.serverName = kind;
    provider.add(name, { both: "first", only: "first" });
    provider.add(`${name}-assets`, { logo: "first" });
    await importFully(provider, cask);
    provider.accounts.clear();
    expect((await importPartly(provider, cask, "--delete")).output).toContain(
      `${name}-assets: the source does not list`,
    );

    provider.add(name, { both: "second" });
    provider.add(`${name}-new`, { a: "second" });
    // In the second run, the server has a bucket in cask, which must not prove it to be the first server.
    for (let run = 0; run < 2; run++)
      expect((await importPartly(provider, cask, "--delete")).output).toContain(`${name}: cask has imported a bucket`);
    expect(await keysIn()).toEqual(["both", "only"]);
    expect(await bodyOf("both")).toBe("first");

    for (const path of ["/both", "/only", ""]) await inCask.send(`DELETE /${name}${path}`);
    await importFully(provider, cask, name, "--delete");
    expect(await bodyOf("both")).toBe("second");
    await importPartly(provider, cask, "--delete");
    expect(await keysIn(`${name}-assets`)).toEqual(["logo"]);
  });

  test("a gateway without any unchanged object changes nothing without --delete, or if it lacks a single key", async () => {
    provider.serverName = "VERSITYGW";
    const keys = Array.from({ length: 45 }, (_, i) => `page-${String(i).padStart(2, "0")}`);
    const fill = (some: string[], body: string) =>
      provider.add(name, Object.fromEntries(some.map((key) => [key, body])));
    fill(keys, "production");
    await importFully(provider, cask);
    fill(keys, "staging");
    await importPartly(provider, cask);
    fill(keys.slice(1), "staging");
    await importPartly(provider, cask, "--delete");
    expect([await bodyOf("page-00"), await bodyOf("page-44")]).toEqual(["production", "production"]);
  });

  test("a gateway without any unchanged object goes on with a bucket that keeps its keys, but deletes no other", async () => {
    provider.serverName = "VERSITYGW";
    provider.add(name, { a: "1" });
    provider.add(`${name}-gone`, { a: "1" });
    await importFully(provider, cask);
    provider.accounts.clear();
    provider.add(name, { a: "2" });
    for (let run = 0; run < 2; run++) await importPartly(provider, cask, "--delete");
    expect(await bodyOf("a")).toBe("2");
    expect(await keysIn(`${name}-gone`)).toEqual(["a"]);
  });

  test.each<[string, (first: HostedBucket, second: HostedBucket) => unknown, (() => Promise<unknown>)?]>([
    ["cask's bucket has versioning", (first) => Object.assign(first.settings, { versioning: versioning("Enabled") })],
    ["it has another policy", (_first, second) => Object.assign(second.settings, { policy: publicPolicy() })],
    ["it has other lifecycle rules", (_first, second) => Object.assign(second.settings, { lifecycle: LIFECYCLE })],
    ["the bucket is switched", () => undefined, () => inCask.send(`PUT /${name}/a?tagging`, tagging("client"))],
  ])("a gateway without any unchanged object changes nothing if %s", async (_title, prepare, useInCask = undefined) => {
    provider.serverName = "VERSITYGW";
    const second = provider.add(name, { a: "staging", b: "staging" });
    prepare(provider.add(name, { a: "production" }), second);
    await importFully(provider, cask);
    await useInCask?.();
    provider.accounts.get(ROOT.name)?.set(name, second);
    provider.servesAnonymously = true;
    expect((await importPartly(provider, cask, "--delete")).output).toContain(`${name}: cask has imported a bucket`);
    expect(await keysIn()).toEqual(["a"]);
    expect(await bodyOf("a")).toBe("production");
    expect(await hasSetting("policy")).toBe(false);
  });

  test("a second account neither changes nor deletes the buckets of the first", async () => {
    provider.add(name, { logo: "shop", photo: "shop" }, "shop");
    provider.add(`${name}-other`, { invoice: "shop" }, "shop");
    await importFully(withKeyOf("shop"), cask);
    provider.add(`${name}-posts`, { post: "blog" }, "blog");
    const { output } = await importFully(withKeyOf("blog"), cask, "--delete");
    expect(output).toContain("from other addresses or access keys");

    provider.add(name, { logo: "blog" }, "blog");
    expect((await importPartly(withKeyOf("blog"), cask, "--delete")).output).toContain("another server or account");
    expect(await keysIn()).toEqual(["logo", "photo"]);
    expect(await bodyOf("logo")).toBe("shop");
    expect(await keysIn(`${name}-other`)).toEqual(["invoice"]);
  });

  test.each(["its creation date", "its objects"])("a rotated key recognizes a bucket by %s", async (sign) => {
    const bucket = provider.add(name, { kept: "1", deleted: "1" }, "former");
    await importFully(withKeyOf("former"), cask);
    provider.accounts.set("rotated", new Map([[name, bucket]]));
    bucket.objects.delete("deleted");
    if (sign === "its objects") bucket.created = provider.newDate();
    else bucket.objects.set("kept", { body: "2" });
    await importFully(withKeyOf("rotated"), cask, "--delete");
    expect(await keysIn()).toEqual(["kept"]);

    provider.add(`${name}-other`, {}, "rotated");
    await importFully(withKeyOf("rotated"), cask);
    provider.accounts.get("rotated")?.delete(name);
    await importFully(withKeyOf("rotated"), cask, "--delete", "--yes");
    expect((await cask.send(`GET /${name}`)).status).toBe(404);
  });

  test("a rotated key names a bucket that it does not see, in every run", async () => {
    const kept = provider.add(name, {}, "former");
    provider.add(`${name}-gone`, { a: "1" }, "former");
    await importFully(withKeyOf("former"), cask);
    provider.accounts.set("rotated", new Map([[name, kept]]));
    for (let run = 0; run < 2; run++) {
      const { output } = await importPartly(withKeyOf("rotated"), cask, "--delete");
      expect(output).toContain(`${name}-gone: the source does not list it`);
    }
    expect(await keysIn(`${name}-gone`)).toEqual(["a"]);
  });

  describe("a claim of 0.8, which has no account,", () => {
    const claimAsIn08 = async ({ created }: HostedBucket) => {
      const settings = { ...DEFAULTS, createdMs: Date.parse(created) };
      await post({ action: "openBucket", bucket: name, source: provider.url, settings, isDryRun: false });
    };

    test("continues with the same creation date, and with no other", async () => {
      await claimAsIn08(provider.add(name, { a: "1" }));
      provider.add(name, { b: "2" }, "other");
      await importPartly(withKeyOf("other"), cask, "--delete");
      await importFully(provider, cask, "--delete");
      expect(await keysIn()).toEqual(["a"]);
    });

    test("continues at a gateway, whose dates change", async () => {
      const bucket = provider.add(name, { a: "1" });
      await claimAsIn08(bucket);
      bucket.created = provider.newDate();
      provider.serverName = "VERSITYGW";
      await importFully(provider, cask, "--delete");
      expect(await keysIn()).toEqual(["a"]);
    });
  });
});

test("at another address, a creation date without milliseconds needs a common version too", async () => {
  const bucket = provider.add(name, { a: "production" });
  await importFully(provider, cask);
  const other = await startProvider();
  const namesake = other.add(name, { a: "staging" });
  expect(namesake.created).toBe(bucket.created);
  await importPartly(other, cask, "--delete");
  expect(await bodyOf("a")).toBe("production");
  namesake.objects.set("a", { body: "production" }).set("b", { body: "moved" });
  await importFully(other, cask, "--delete");
  expect(await keysIn()).toEqual(["a", "b"]);
});

describe("the final comparison", () => {
  test("names what has changed during the run, and counts what it does not print", async () => {
    const { objects } = provider.add(name, { changed: "1", deleted: "1" });
    provider.intercept = ({ query, headers }) => {
      if (!query.has("max-keys") || !headers.authorization) return undefined;
      objects.set("changed", { body: "2" }).delete("deleted");
      for (let i = 0; i < 30; i++) objects.set(`new/${i}`, { body: "2" });
      return undefined;
    };
    const { output, totals } = await importPartly(provider, cask);
    expect(totals).toMatchObject({ problems: 0, differences: 32 });
    expect(output).toContain(`Differs: ${name}/changed: it has another size or ETag`);
    expect(output).toContain(`Differs: the bucket ${name}: 12 more objects`);
    expect(output.match(/^Differs/gm)).toHaveLength(21);
    await importFully(provider, cask, "--delete");
  });

  testPublishedWithoutPolicy("a folder", "/site/index.html: anonymous clients can download it", ({ key }) =>
    key.startsWith("site/"),
  );

  testGuardedByProxy("refuses", failure(403, "AccessDenied"));

  test("that can't list the source is no success", async () => {
    provider.add(name, { a: "1" });
    provider.intercept = ({ query }) => (query.has("max-keys") ? failure(403, "AccessDenied") : undefined);
    expect((await importPartly(provider, cask)).output).toContain(`the bucket ${name} can't be compared`);
  });
});

describe("what deletes or publishes", () => {
  test("waits until the bucket has all versions and deletions", async () => {
    const bucket = provider.add(name, { page: "1", salaries: "1" });
    await importFully(provider, cask);
    bucket.objects.set("broken", { body: "1", etag: "0".repeat(32) }).delete("salaries");
    Object.assign(bucket.settings, { policy: publicPolicy(), lifecycle: LIFECYCLE });
    provider.servesAnonymously = true;
    const expectHeldBack = async (...flags: string[]) => {
      const { output } = await importPartly(provider, cask, ...flags);
      expect(output).toContain(`the policy of the bucket ${name}: the bucket is not complete`);
      expect(await anonymousStatusOf("/page")).toBe(403);
      expect(await hasSetting("lifecycle")).toBe(false);
    };
    await expectHeldBack();
    await expectHeldBack("--delete");

    bucket.objects.delete("broken");
    await importFully(provider, cask, "--delete");
    expect(await anonymousStatusOf("/page")).toBe(200);
    expect(await hasSetting("lifecycle")).toBe(true);
  });

  test("deletes neither most of a bucket nor all of it without --yes", async () => {
    const keys = [..."abcdefghijkl"];
    const bucket = provider.add(name, Object.fromEntries(keys.map((key) => [key, key])));
    await importFully(provider, cask);
    for (const key of keys.slice(5)) bucket.objects.delete(key);
    expect((await importPartly(provider, cask, "--delete")).output).toContain("lacks 7 of the 12 versions");
    expect(await keysIn()).toEqual(keys);
    await importFully(provider, cask, "--delete", "--yes");
    expect(await keysIn()).toEqual(keys.slice(0, 5));

    provider.add(`${name}-proof`, { a: "1" });
    await importFully(provider, cask);
    provider.accounts.get(ROOT.name)?.delete(name);
    expect((await importPartly(provider, cask, "--delete")).output).toContain("lacks 5 of the 5 versions");
    expect(await keysIn()).toEqual(keys.slice(0, 5));
  });

  test("deletes nothing without --yes once a run with --delete has succeeded", async () => {
    const bucket = provider.add(name, { a: "1", b: "1", c: "1" });
    await importFully(provider, cask, "--delete");
    bucket.objects.delete("a");
    expect((await importPartly(provider, cask, "--delete")).output).toContain("An earlier run has finished the move");
    expect(await keysIn()).toEqual(["a", "b", "c"]);
    await importFully(provider, cask, "--delete", "--yes");
    expect(await keysIn()).toEqual(["b", "c"]);

    provider.add(`${name}-proof`, { a: "1" });
    await importFully(provider, cask);
    provider.accounts.get(ROOT.name)?.delete(name);
    expect((await importPartly(provider, cask, "--delete")).output).toContain("lacks 2 of the 2 versions");
    expect(await keysIn()).toEqual(["b", "c"]);
  });

  test("a command that has named a bucket before does not bring it back after its deletion without --yes", async () => {
    provider.add(name, { a: "1" });
    await importFully(provider, cask);
    await importFully(provider, cask, name);
    for (const path of ["/a", ""]) await inCask.send(`DELETE /${name}${path}`);
    expect((await importPartly(provider, cask, name)).output).toContain("repeat this once with --yes");
    expect((await cask.send(`GET /${name}`)).status).toBe(404);
    await importFully(provider, cask, name, "--yes");
    expect(await keysIn()).toEqual(["a"]);
  });

  test("lifts no Deny while the bucket has what the source has deleted", async () => {
    const bucket = provider.add(name, { salaries: "1" });
    bucket.settings["policy"] = forEverybody(deny("GetObject", `${name}/salaries`));
    await importFully(provider, cask);
    bucket.objects.clear();
    delete bucket.settings["policy"];
    await importPartly(provider, cask);
    expect((await cask.s3.getBucketPolicy({ Bucket: name })).Policy).toContain("Deny");
    await importFully(provider, cask, "--delete");
    expect(await hasSetting("policy")).toBe(false);
  });

  test.each([
    ["downloads", () => allow("GetObject", `${name}/*.html`)],
    ["listings", () => allow("ListBucket", name)],
    ["uploads", () => allow("PutObject", `${name}/*`)],
  ])("leaves out a policy for %s that the source is not seen to apply", async (_title, statement) => {
    provider.add(name, { "a.html": "1" }).settings["policy"] = forEverybody(statement());
    expect((await importPartly(provider, cask)).output).toContain(`Left out: the policy of the bucket ${name}`);
    expect(await hasSetting("policy")).toBe(false);
  });

  test("keeps a policy that it has brought, if it can't try it again", async () => {
    const condition = { IpAddress: { "aws:SourceIp": "127.0.0.0/8" } };
    provider.add(name, { a: "1" }).settings["policy"] = forEverybody(allow("GetObject", `${name}/*`, condition));
    provider.servesAnonymously = true;
    await importFully(provider, cask);
    provider.servesAnonymously = false;
    await importFully(provider, cask);
    expect(await hasSetting("policy")).toBe(true);
  });

  test("takes the login page of a proxy for no download", async () => {
    const bucket = provider.add(name, { a: "1" });
    provider.intercept = ({ headers }) => (headers.authorization ? undefined : { status: 200, body: "Log in" });
    await importFully(provider, cask);
    bucket.settings["policy"] = publicPolicy();
    await importPartly(provider, cask);
    expect(await anonymousStatusOf("/a")).toBe(403);
  });

  test.each([
    ["a login page", { status: 200, body: "Log in" }],
    ["a redirect", { status: 302, headers: { location: "/login" } }],
  ])("keeps a public-read object private if anonymous clients get %s", async (_title, answer) => {
    const grantee = "<Grantee><URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee>";
    const grants = `<AccessControlList><Grant>${grantee}<Permission>READ</Permission></Grant></AccessControlList>`;
    const object = { body: "1", subresources: { acl: `<AccessControlPolicy>${grants}</AccessControlPolicy>` } };
    provider.add(name).objects.set("open", object).set("guarded", object);
    provider.servesAnonymously = true;
    provider.intercept = (asked) =>
      asked.key === "guarded" && !asked.headers.authorization ? answer : refuseAnonymous(asked, asked.key !== "open");
    await importFully(provider, cask);
    expect(await bodyOf("guarded")).toBe("1");
    expect(await anonymousStatusOf("/guarded")).toBe(403);
    expect(await anonymousStatusOf("/open")).toBe(200);
  });

  test("publishes an empty bucket that the source serves", async () => {
    provider.add(name).settings["policy"] = publicPolicy();
    provider.servesAnonymously = true;
    await importFully(provider, cask);
    expect(await hasSetting("policy")).toBe(true);
  });

  test("is announced by a dry run, which also names archived objects", async () => {
    const bucket = provider.add(name, { "tmp/a": "1", b: "1" });
    bucket.settings["lifecycle"] = LIFECYCLE;
    bucket.objects.set("cold", { body: "1", headers: { "x-amz-storage-class": "GLACIER" } });
    provider.intercept = ({ method, key, query }) =>
      method === "GET" && key === "cold" && query.size === 0 ? failure(403, "InvalidObjectState") : undefined;
    const { output } = await importPartly(provider, cask, "--dry-run");
    expect(output).toContain("let 1 version expire at once");
    expect(output).toContain(`${name}/cold: the source answered 403 InvalidObjectState`);
  });
});

describe("every listed object arrives or is named", () => {
  const KEYS = ["100%", "a b", "a+b", "a+c", "a%20b", "ü"];

  test.each<[string, Partial<Provider>]>([
    ["leaves + as it is", { encodeKey: (key) => encodeURIComponent(key).replaceAll("%2B", "+") }],
    ["encodes without saying so", { declaresEncoding: false }],
    ["does not encode", { declaresEncoding: false, encodeKey: (key) => key }],
    ["does not encode its marker", { encodeMarker: (key) => key }],
  ])("from a server that %s", async (_title, dialect) => {
    Object.assign(provider, dialect, { pageCount: 1 });
    provider.add(name, Object.fromEntries(KEYS.map((key) => [key, key]))).settings["versioning"] =
      versioning("Enabled");
    expect((await importFully(provider, cask)).totals.listed).toBe(KEYS.length);
    for (const key of KEYS) expect(await bodyOf(key)).toBe(key);
  });

  test("a key that XML can't carry arrives beside others", async () => {
    const keys = [...KEYS, "line\nfeed", "Icon\r"];
    provider.add(name, Object.fromEntries(keys.map((key) => [key, key])));
    await importFully(provider, cask);
    for (const key of keys) expect(await bodyOf(key)).toBe(key);
  });

  test("one with a wrong key is named, but not one that is deleted during the run", async () => {
    const bucket = provider.add(name, { deleted: "1", "M\xfcller": "1" });
    provider.listedAs = (key) => key.replace("\xfc", "\ufffd");
    provider.intercept = ({ key }) => void (key === "deleted" && bucket.objects.delete(key));
    const { output, totals } = await importPartly(provider, cask);
    expect(output).toContain("ller: the source lists it, but does not serve it");
    expect(totals).toMatchObject({ listed: 1, problems: 1 });
  });

  test("a source may say SlowDown five times in a row, and rewrite Accept-Encoding", async () => {
    provider.add(name, { a: "1" });
    let refusalsLeft = 5;
    provider.intercept = ({ key, headers }) => {
      if (headers.authorization?.includes("accept-encoding")) return failure(403, "SignatureDoesNotMatch");
      return key === "a" && refusalsLeft-- > 0 ? failure(503, "SlowDown") : undefined;
    };
    await importFully(provider, cask);
  });

  test("a redirect shows its endpoint", async () => {
    provider.add(name);
    const redirect = failure(301, "PermanentRedirect", "<Endpoint>s3.eu.example.com</Endpoint>");
    provider.intercept = ({ bucket }) => (bucket === name ? redirect : undefined);
    expect((await importPartly(provider, cask)).output).toContain("redirects to s3.eu.example.com");
  });

  test.each([
    ["<Error><Code>AccessDenied</Code><Message>It&apos;s &quot;eu&quot;</Message></Error>", `It's "eu"`],
    ["<Error><Code>AccessDenied</Code><Message>Not & escaped</Message></Error>", "Not & escaped"],
    [JSON.stringify({ Code: "AccessDenied", Message: 'The policy "a"' }), 'The policy "a"'],
  ])("the message in %s is shown as text", async (body, shown) => {
    provider.add(name);
    const refusal = { status: 403, body };
    provider.intercept = ({ bucket }) => (bucket === name ? refusal : undefined);
    expect((await importPartly(provider, cask)).output).toContain(`AccessDenied (${shown})`);
  });

  test("an error that ends the run sends no control characters to the terminal", async () => {
    const body = JSON.stringify({ Code: "AccessDenied", Message: "a\n\u001b[31mb" });
    provider.intercept = () => ({ status: 403, body });
    expect((await importPartly(provider, cask)).output).toContain("AccessDenied (a%0A%1B[31mb)");
  });

  test("only verified checksums are kept, and either digest is enough", async () => {
    const checksumOf = (body: string) => ({ "x-amz-checksum-sha256": hash("sha256", body, "base64") });
    provider
      .add(name)
      .objects.set("right", { body: "1", headers: checksumOf("1") })
      .set("wrong-checksum", { body: "1", headers: checksumOf("2") })
      .set("wrong-etag", { body: "1", etag: "0".repeat(32), headers: checksumOf("1") })
      .set("unverified", { body: "1", etag: "0".repeat(32) });
    const { output, totals } = await importPartly(provider, cask);
    expect(output).toMatch(/unverified: .*rclone/);
    expect(totals.copied).toBe(3);
    const storedChecksumOf = async (Key: string) =>
      (await cask.s3.headObject({ Bucket: name, Key, ChecksumMode: "ENABLED" })).ChecksumSHA256;
    expect(await storedChecksumOf("right")).toBe(hash("sha256", "1", "base64"));
    expect(await storedChecksumOf("wrong-checksum")).toBeUndefined();
  });

  test("an object without an ETag gets one that changes with it", async () => {
    const { objects } = provider.add(name);
    const etags = new Set<string | undefined>();
    for (const body of ["1", "22"]) {
      objects.set("a", { body, etag: "" });
      await importFully(provider, cask);
      etags.add((await cask.s3.headObject({ Bucket: name, Key: "a" })).ETag);
    }
    expect(etags.size).toBe(2);
    expect((await importFully(provider, cask)).totals.copied).toBe(0);
  });

  test("metadata that has changed in place arrives, or is named for a version with an id", async () => {
    const plain = provider.add(name, { a: "1" });
    const versioned = provider.add(`${name}-versioned`, { a: "1" });
    versioned.settings["versioning"] = versioning("Enabled");
    await importFully(provider, cask);
    for (const { objects } of [plain, versioned])
      objects.set("a", { body: "1", headers: { "x-amz-meta-scan": "bad" } });
    expect((await importPartly(provider, cask)).output).toContain(
      "-versioned/a (version v1): the source has rewritten",
    );
    expect((await cask.s3.headObject({ Bucket: name, Key: "a" })).Metadata).toEqual({ scan: "bad" });
  });

  test("a lock that the access key may not read stays, and is named", async () => {
    const bucket = provider.add(name);
    bucket.settings["versioning"] = versioning("Enabled");
    bucket.settings["object-lock"] =
      "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";
    bucket.objects.set("a", {
      body: "1",
      subresources: { "legal-hold": "<LegalHold><Status>ON</Status></LegalHold>" },
    });
    await importFully(provider, cask);
    provider.intercept = ({ query }) => (query.has("legal-hold") ? failure(403, "AccessDenied") : undefined);
    expect((await importPartly(provider, cask, "--delete")).output).toContain(`the lock of ${name}/a`);
    expect((await cask.s3.headObject({ Bucket: name, Key: "a" })).ObjectLockLegalHoldStatus).toBe("ON");
  });
});

async function post(request: object) {
  const response = await fetch(`${cask.consoleUrl}/import/`, {
    method: "POST",
    headers: { authorization: `Bearer ${ROOT.secret}` },
    body: `${JSON.stringify(request)}\n`,
  });
  expect(response.status).toBe(200);
}
