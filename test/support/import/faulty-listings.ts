import { join } from "node:path";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { CASK, Server } from "../takeover/server.ts";
import { versioning } from "./application.ts";
import { startImport } from "./command.ts";
import { LISTINGS, Provider } from "./provider.ts";

const KEYS = ["a", "a b", "a+b", "images-small/1", "images/1", "images/2", "ü"];
const casesOf = (seeds: readonly number[]) =>
  seeds.flatMap((seed) =>
    LISTINGS.flatMap((listing) => (["drops", "repeats"] as const).map((fault) => ({ seed, listing, fault }))),
  );

const folders = new TemporaryFolders();
/** They listen until the end, so that none gets the address of an earlier one. */
const providers: Provider[] = [];
let cask: Server;

/** Starts the cask into which all tests of a file import. */
export function useCask(): void {
  beforeAll(async () => {
    cask = await Server.start(CASK, join(await folders.make(), "data"));
  });
  afterAll(async () => {
    for (const provider of providers) provider.close();
    await Server.stopAll();
    await folders.removeAll();
  });
}

/** The bodies of a bucket's current objects by their keys, or null without the bucket. */
async function bodiesInCask(Bucket: string): Promise<Record<string, string> | null> {
  if ((await cask.send(`GET /${Bucket}`)).status === 404) return null;
  const bodies: Record<string, string> = {};
  for (const { Key = "" } of (await cask.s3.listObjectsV2({ Bucket })).Contents ?? [])
    bodies[Key] = String(await (await cask.s3.getObject({ Bucket, Key })).Body?.transformToString());
  return bodies;
}

export function testFaultyListings(seeds: readonly number[]): void {
  test.each(casesOf(seeds))(
    "exit code 0 means equal if $listing $fault an entry: seed $seed",
    async ({ seed, listing, fault }) => {
      const provider = await Provider.start();
      const random = new SeededRandom(100 * seed + providers.push(provider));
      const pick = <T>(choices: readonly T[]) => choices[Math.floor(random.next() * choices.length)] as T;
      provider.pageCount = pick([2, 3, 1_000]);
      const names = ["plain", "history"].map((name) => `${name}-${providers.length}`);
      const [plain, history] = names.map((name) =>
        provider.add(name, Object.fromEntries(KEYS.map((key) => [key, "1"]))),
      );
      if (!plain || !history) throw new Error("two buckets were added");
      history.settings["versioning"] = versioning("Enabled");

      for (let round = 0; round < 2; round++) {
        const entry = pick(listing === "ListBuckets" ? names : [...plain.objects.keys()]);
        // No client can find a new bucket that every ListBuckets hides, so only one of them does.
        const isNewBucket = listing === "ListBuckets" && (await bodiesInCask(entry)) === null;
        let faultsLeft = isNewBucket ? 1 : Number.POSITIVE_INFINITY;
        provider.distort = (asked, entries) => {
          if (asked !== listing || !entries.includes(entry) || faultsLeft-- <= 0) return entries;
          return fault === "drops" ? entries.filter((each) => each !== entry) : [...entries, entry];
        };
        const { exitCode, output } = await startImport(provider, cask, "--delete", "--yes").ended;

        const inSource = [plain, history].map(({ objects }) =>
          Object.fromEntries([...objects].map(([key, { body }]) => [key, body])),
        );
        if (fault === "repeats") expect({ exitCode, output }).toMatchObject({ exitCode: 0 });
        if (exitCode === 0) expect(await Promise.all(names.map(bodiesInCask))).toEqual(inSource);
        else expect(output).toContain(entry);

        const deleted = pick(KEYS);
        for (const { objects } of [plain, history]) objects.set("new", { body: "2" }).delete(deleted);
        plain.objects.set(pick(KEYS), { body: "2" });
      }
    },
  );
}
