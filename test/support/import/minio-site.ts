import { join } from "node:path";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { allEncrypted, keyOf, record, versionsOf, Writer } from "../takeover/sample.ts";
import { CASK, hasMinio, MINIO, ROOT, Server } from "../takeover/server.ts";
import { versioning } from "./application.ts";
import { Relay, type Relayed } from "./relay.ts";

const isPossible = hasMinio();
if (!isPossible) console.log("imports from MinIO are skipped: minio is not installed");
export const check = isPossible ? test : test.skip;

export const ENCRYPTED = { "x-amz-server-side-encryption": "AES256" };
export const folders = new TemporaryFolders();
export const newFolder = async () => join(await folders.make(), "data");
export let minio: Server;
export let cask: Server;
export let relay: Relay;
export let inMinio: Writer;
export let inCask: Writer;

export async function start(ofCask = {}, ofMinio = {}): Promise<void> {
  [minio, cask] = await Promise.all([
    Server.start(MINIO, await newFolder(), ofMinio),
    Server.start(CASK, await newFolder(), ofCask),
  ]);
  relay = await Relay.start(minio.url);
  inMinio = new Writer(minio);
  inCask = new Writer(cask);
}

/** Stops what each test has started with `start`. */
export function useMinioAndCask(): void {
  afterEach(async () => {
    relay.close();
    await Server.stopAll();
  });
  afterAll(() => folders.removeAll());
}

/** The bucket `history` has versioning. Each object contains its key. */
export async function fill(bucket: string, ...keys: string[]): Promise<void> {
  await inMinio.send(`PUT /${bucket}`);
  if (bucket === "history") await inMinio.send("PUT /history?versioning", versioning("Enabled"));
  for (const Key of keys)
    await minio.s3.putObject({ Bucket: bucket, Key, Body: Buffer.from(Key.endsWith("/") ? "" : Key) });
}

export async function addUser(writer: Writer, name: string, policies: string): Promise<void> {
  await writer.admin(`add-user?accessKey=${name}`, { secretKey: keyOf(name).secret, status: "enabled" });
  await writer.attach(name, policies);
}

export const statusOf = async (path: string, name: string | null = ROOT.name) =>
  (await cask.send(`GET ${path}`, "", {}, name ? keyOf(name) : null)).status;
export const keysIn = async (bucket: string) => (await versionsOf(cask, bucket)).map(({ Key }) => Key);
export const replacing =
  (pattern: RegExp, by: string) =>
  ({ body }: Relayed) => ({ body: Buffer.from(body.toString().replace(pattern, by)) });
export const expectSame = async () => expect(await record(cask)).toEqual(allEncrypted(await record(minio)));
