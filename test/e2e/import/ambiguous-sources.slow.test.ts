import { hash } from "node:crypto";
import { join } from "node:path";
import { tagging, versioning } from "../../support/import/application.ts";
import { importFully, importPartly } from "../../support/import/command.ts";
import { type Answer, type Asked, failure, type HostedBucket, Provider } from "../../support/import/provider.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { CASK, Server } from "../../support/takeover/server.ts";

jest.setTimeout(120_000);

const DATE = "<LastModified>2024-05-06T07:08:09.000Z</LastModified>";

const folders = new TemporaryFolders();
/** They listen until the end, so that none gets the address of an earlier one. */
const providers: Provider[] = [];
let cask: Server;
let provider: Provider;
let name: string;
/** It has the object `a`, whose body is "1". */
let bucket: HostedBucket;

beforeAll(async () => {
  cask = await Server.start(CASK, join(await folders.make(), "data"));
});
beforeEach(async () => {
  provider = await Provider.start();
  name = `bucket-${providers.push(provider)}`;
  bucket = provider.add(name, { a: "1" });
});
afterAll(async () => {
  for (const each of providers) each.close();
  await Server.stopAll();
  await folders.removeAll();
});

const fieldsOf = (body: string) => `<Key>a</Key>${DATE}<ETag>"${hash("md5", body)}"</ETag><Size>${body.length}</Size>`;
const NULL_VERSION = `<Version>${fieldsOf("1")}<VersionId>null</VersionId><IsLatest>true</IsLatest></Version>`;

function listing(root: string, entries: readonly string[]): Answer {
  return { status: 200, body: `<${root}><IsTruncated>false</IsTruncated>${entries.join("")}</${root}>` };
}

const versionsListed = (...entries: string[]) => listing("ListVersionsResult", entries);
const objectsListed = (...bodies: string[]) =>
  listing(
    "ListBucketResult",
    bodies.map((body) => `<Contents>${fieldsOf(body)}</Contents>`),
  );

describe("a current null version", () => {
  /** Returns the version ids of the signed requests for the object, as they arrive. */
  function serveNullVersion(isFoundById: boolean): (string | null)[] {
    const ids: (string | null)[] = [];
    bucket.settings["versioning"] = versioning("Enabled");
    provider.intercept = ({ key, query, headers }) => {
      if (query.has("versions")) return versionsListed(NULL_VERSION);
      if (key === "a" && headers.authorization) ids.push(query.get("versionId"));
      return query.has("versionId") && !isFoundById ? failure(404, "NoSuchVersion") : undefined;
    };
    return ids;
  }

  test("is only requested by its id if the source finds it that way", async () => {
    const ids = serveNullVersion(true);
    await importFully(provider, cask);
    expect(new Set(ids)).toEqual(new Set(["null"]));
  });

  test.each([
    { serverName: "Proxy", countWithId: 1 },
    { serverName: "VERSITYGW", countWithId: 0 },
  ])("arrives from $serverName, which does not find it by its id", async ({ serverName, countWithId }) => {
    provider.serverName = serverName;
    const ids = serveNullVersion(false);
    await importFully(provider, cask);
    expect((await cask.send(`GET /${name}/a`)).body).toBe("1");
    expect(ids.filter((id) => id !== null)).toHaveLength(countWithId);
  });
});

describe("if the source lists a key twice", () => {
  beforeEach(() => {
    bucket.settings["versioning"] = versioning("Suspended");
  });

  test("the comparison accepts the object that it serves", async () => {
    provider.intercept = ({ query }) => (query.has("list-type") ? objectsListed("former", "1") : undefined);
    await importFully(provider, cask);
  });

  test.each<[string, Answer]>([
    ["the other object", { status: 200, headers: { etag: `"${hash("md5", "other")}"` }, body: "other" }],
    ["nothing", failure(404, "NoSuchKey")],
  ])("it is a difference that it serves %s", async (_title, served) => {
    provider.intercept = ({ key, query, headers }) => {
      if (query.has("list-type")) return objectsListed("other", "1");
      return key === "a" && query.size === 0 && headers.authorization ? served : undefined;
    };
    expect((await importPartly(provider, cask)).output).toContain(`Differs: ${name}/a: it has another size or ETag`);
  });

  test("as the latest version and as the latest delete marker, the object stays deleted", async () => {
    const marker = `<DeleteMarker><Key>a</Key>${DATE}<VersionId>v2</VersionId><IsLatest>true</IsLatest></DeleteMarker>`;
    provider.intercept = ({ key, query }) => {
      if (query.has("versions")) return versionsListed(NULL_VERSION, marker);
      return key === "a" && !query.has("versionId") ? failure(404, "NoSuchKey") : undefined;
    };
    await importFully(provider, cask);
    expect((await cask.send(`GET /${name}/a`)).status).toBe(404);
  });
});

describe("an object that expires in the source during a run", () => {
  const isOfComparison = ({ query }: Asked) => query.get("max-keys") === "1000";

  beforeEach(() => {
    const filter = "<Filter><Tag><Key>k</Key><Value>old</Value></Tag></Filter>";
    const rule = `<Rule><ID>a</ID><Status>Enabled</Status>${filter}<Expiration><Days>1</Days></Expiration></Rule>`;
    bucket.settings["lifecycle"] = `<LifecycleConfiguration>${rule}</LifecycleConfiguration>`;
    bucket.objects.set("old", { body: "1", subresources: { tagging: tagging("old") } });
  });

  test("is named as expired while cask has it, and the next run removes it", async () => {
    // An incomplete bucket gets no lifecycle rules, so cask does not delete the object by itself.
    provider.intercept = (asked) => {
      if (isOfComparison(asked)) bucket.objects.delete("old");
      return asked.key === "a" && asked.query.size === 0 ? failure(403, "AccessDenied") : undefined;
    };
    const { output } = await importPartly(provider, cask, "--delete");
    expect(output).toContain(`Differs: ${name}/old: it has expired in the source`);

    provider.intercept = () => undefined;
    expect((await importFully(provider, cask, "--delete")).totals.deleted).toBe(1);
  });

  test("does not end the comparison if it is listed, but no longer found", async () => {
    provider.intercept = ({ key }) => (key === "old" ? failure(404, "NoSuchKey") : undefined);
    const { output } = await importPartly(provider, cask);
    expect(output).toContain(`Differs: ${name}/old: the source has listed it, but no longer finds it`);
    expect(output).not.toContain("can't be compared");
  });
});
