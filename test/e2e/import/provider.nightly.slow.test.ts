import { allow, deny, forEverybody } from "../../support/access/policies.ts";
import { versioning } from "../../support/import/application.ts";
import { importFully, importPartly } from "../../support/import/command.ts";
import { failure } from "../../support/import/provider.ts";
import {
  anonymousStatusOf,
  bodyOf,
  cask,
  hasSetting,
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

jest.setTimeout(120_000);

useProvider();

describe("after a client has changed a bucket", () => {
  test("only by sending its lifecycle rule again in another form, the import goes on", async () => {
    const bucket = provider.add(name, { page: "1" });
    bucket.settings["lifecycle"] = LIFECYCLE;
    await importFully(provider, cask);
    const Rules = [{ Status: "Enabled", Prefix: "tmp/", Expiration: { Days: 1 } } as const];
    await cask.s3.putBucketLifecycleConfiguration({ Bucket: name, LifecycleConfiguration: { Rules } });
    bucket.objects.set("page", { body: "2" });
    await importFully(provider, cask);
    expect(await bodyOf("page")).toBe("2");
  });
});

test("at another address, a gateway goes on, and a bucket that it has deleted is named", async () => {
  const moved = await startProvider();
  for (const each of [provider, moved]) each.serverName = "VERSITYGW";
  provider.add(`${name}-gone`, { a: "1" });
  provider.add(name, { a: "1" });
  await importFully(provider, cask);
  moved.add(name, { a: "1", b: "2" });
  expect((await importPartly(moved, cask, "--delete")).output).toContain(`${name}-gone: the source does not list it`);
  expect(await keysIn()).toEqual(["a", "b"]);
});

describe("the final comparison", () => {
  testPublishedWithoutPolicy("the listing", ": anonymous clients can read it", ({ key }) => key === "");
  testGuardedByProxy("answers with a login page", { status: 200, body: "Log in" });
});

describe("what deletes or publishes", () => {
  test("tries no listing that the policy as a whole refuses", async () => {
    const statements = [allow("GetObject", `${name}/*`), allow("ListBucket", name), deny("ListBucket", name)];
    provider.add(name, { a: "1" }).settings["policy"] = forEverybody(...statements);
    provider.servesAnonymously = true;
    provider.intercept = (asked) => refuseAnonymous(asked, asked.key === "");
    await importFully(provider, cask);
    expect(await anonymousStatusOf("/a")).toBe(200);
  });

  test("brings a policy that only admits some Referer, or only keys that the bucket lacks", async () => {
    const condition = { StringNotLike: { "aws:Referer": "https://*.example.com/*" } };
    const statements = [allow("GetObject", `${name}/*.gif`), deny("GetObject", `${name}/*`, condition)];
    provider.add(name, { "a.txt": "1" }).settings["policy"] = forEverybody(...statements);
    provider.servesAnonymously = true;
    provider.intercept = (asked) => {
      const isAllowed =
        asked.key.endsWith(".gif") && /^https:\/\/\w+\.example\.com\//.test(asked.headers.referer ?? "");
      return refuseAnonymous(asked, !isAllowed);
    };
    await importFully(provider, cask);
    expect(await hasSetting("policy")).toBe(true);
  });
});

describe("every listed object arrives or is named", () => {
  test("a repeat asks about no object whose date has milliseconds", async () => {
    const { objects } = provider.add(name);
    objects.set("a", { body: "1", modified: "2024-05-06T07:08:09.123Z" });
    await importFully(provider, cask);
    const asked: string[] = [];
    provider.intercept = ({ method, key, headers }) =>
      void (method === "HEAD" && headers.authorization && asked.push(key));
    await importFully(provider, cask);
    expect(asked).toEqual([]);
  });

  test("intact objects arrive after many unreadable ones", async () => {
    const lost = Array.from({ length: 100 }, (_, i) => [`lost/${i}`, "1"]);
    provider.add(name, { ...Object.fromEntries(lost), "sound/a": "1" });
    provider.intercept = ({ key }) => (key.startsWith("lost/") ? failure(500, "InternalError") : undefined);
    expect((await importPartly(provider, cask)).totals).toMatchObject({ problems: 100, copied: 1 });
  });

  test("a version with new metadata and a new exact date is named, with advice that rclone follows", async () => {
    const { objects, settings } = provider.add(name);
    settings["versioning"] = versioning("Enabled");
    objects.set("a", { body: "1", modified: "2024-05-06T07:08:09.123Z" });
    await importFully(provider, cask);
    objects.set("a", { body: "1", modified: "2024-05-06T07:08:10.456Z", headers: { "content-type": "image/png" } });
    expect((await importPartly(provider, cask)).output).toMatch(/the source has rewritten.*rclone --ignore-times/);
  });

  test("a repeat accepts a version that the source finds for GET, but not for HEAD", async () => {
    provider.add(name, { a: "1" }).settings["versioning"] = versioning("Enabled");
    await importFully(provider, cask);
    provider.intercept = ({ method, query }) =>
      method === "HEAD" && query.has("versionId") ? { status: 404 } : undefined;
    await importFully(provider, cask);
  });
});
