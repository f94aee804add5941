import { join } from "node:path";
import { allow, forEverybody } from "../access/policies.ts";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { versionsOf, Writer } from "../takeover/sample.ts";
import { CASK, Server } from "../takeover/server.ts";
import { importFully, importPartly } from "./command.ts";
import { type Asked, failure, Provider } from "./provider.ts";

export const LIFECYCLE =
  "<LifecycleConfiguration><Rule><ID>a</ID><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>";

const folders = new TemporaryFolders();
export let cask: Server;
export let inCask: Writer;
export let provider: Provider;
/** The tests share one cask, so each has its own bucket. */
export let name: string;
let testCount = 0;

/**
 * All providers listen until the last test has ended. Otherwise the system could give one the port of an earlier one, and an import
 * would rightly take the earlier test's buckets for ones that its source has deleted.
 */
const providers: Provider[] = [];

export async function startProvider(): Promise<Provider> {
  const started = await Provider.start();
  providers.push(started);
  return started;
}

/** Starts one cask for the file, and gives each test a new `provider` and a bucket `name`. */
export function useProvider(): void {
  beforeAll(async () => {
    cask = await Server.start(CASK, join(await folders.make(), "data"));
    inCask = new Writer(cask);
  });
  beforeEach(async () => {
    provider = await startProvider();
    name = `bucket-${++testCount}`;
  });
  afterAll(async () => {
    for (const each of providers) each.close();
    await Server.stopAll();
    await folders.removeAll();
  });
}

export const keysIn = async (bucket = name) => (await versionsOf(cask, bucket)).map(({ Key }) => Key);
export const bodyOf = async (key: string) => (await cask.send(`GET /${name}/${encodeURIComponent(key)}`)).body;
export const anonymousStatusOf = async (path: string) => (await cask.send(`GET /${name}${path}`, "", {}, null)).status;
export const hasSetting = async (subresource: string) =>
  (await cask.send(`GET /${name}?${subresource}`)).status === 200;
export const refuseAnonymous = ({ headers }: Asked, isPrivate: boolean) =>
  isPrivate && !headers.authorization ? failure(403, "AccessDenied") : undefined;

export function testPublishedWithoutPolicy(what: string, message: string, isPublic: (asked: Asked) => boolean): void {
  test(`names ${what} that the source publishes without a policy`, async () => {
    provider.add(name, { a: "1", "site/index.html": "1" });
    provider.servesAnonymously = true;
    provider.intercept = (asked) => refuseAnonymous(asked, !isPublic(asked));
    const { output, totals } = await importPartly(provider, cask);
    expect(output).toContain(name + message);
    expect(totals.differences).toBe(1);
    expect(await anonymousStatusOf("/site/index.html")).toBe(403);
  });
}

export function testGuardedByProxy(behaviour: string, answer: ReturnType<typeof failure>): void {
  test(`names a folder that is public in cask, but for which a proxy ${behaviour}`, async () => {
    const condition = { StringLike: { "aws:Referer": "https://example.com/*" } };
    const bucket = provider.add(name, { a: "1", "internal/pay": "1" });
    bucket.settings["policy"] = forEverybody(allow("GetObject", `${name}/*`, condition));
    provider.servesAnonymously = true;
    provider.intercept = (asked) => {
      if (asked.key.startsWith("internal/") && !asked.headers.authorization) return answer;
      return refuseAnonymous(asked, !asked.headers.referer);
    };
    // The policy is tried with an object that the proxy lets through.
    const { objects } = bucket;
    objects.delete("internal/pay");
    await importFully(provider, cask);
    objects.set("internal/pay", { body: "1" });
    const { output, totals } = await importPartly(provider, cask);
    expect(output).toMatch(/internal\/pay: it is public in cask.*narrow the bucket policy/);
    expect(output).not.toContain("rclone");
    expect(totals.differences).toBe(1);
  });
}
