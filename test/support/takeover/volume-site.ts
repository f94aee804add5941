import { hash } from "node:crypto";
import * as fs from "node:fs";
import { dirname, join } from "node:path";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { keyOf, writeSample } from "./sample.ts";
import { hasMinio, ROOT, Server } from "./server.ts";

const isPossible = hasMinio();
if (!isPossible) console.log("the takeover of real volumes is skipped: minio is not installed");
export const check = isPossible ? test : test.skip;

export const folders = new TemporaryFolders();
export const newFolder = async () => join(await folders.make(), "data");
export let original = "";
export let volume = "";
export let sample: Awaited<ReturnType<typeof writeSample>>;

/** Lets MinIO write a sample once, and gives each test a copy of it as `volume`. */
export function useMinioVolume(): void {
  beforeAll(async () => {
    original = await newFolder();
    sample = await writeSample(original);
  });
  beforeEach(async () => {
    volume = await newFolder();
    fs.cpSync(original, volume, { recursive: true });
  });
  afterEach(async () => {
    await Server.stopAll();
    fs.rmSync(dirname(volume), { recursive: true });
  });
  afterAll(() => folders.removeAll());
}

export const at = (name: string) => join(volume, name);
export const filesIn = (folder: string) =>
  (fs.readdirSync(folder, { recursive: true }) as string[]).filter((name) => fs.statSync(join(folder, name)).isFile());
export const contentOf = (folder: string) =>
  Object.fromEntries(filesIn(folder).map((name) => [name, hash("sha1", fs.readFileSync(join(folder, name)))]));
export const statusOf = async (cask: Server, path: string, name: string | null = ROOT.name) =>
  (await cask.send(`GET ${path}`, "", {}, name ? keyOf(name) : null)).status;

export async function expectMinioCompat(cask: Server): Promise<void> {
  await cask.send("PUT /fresh");
  await cask.send("PUT /fresh//a", "a", { "x-amz-acl": "public-read" });
  expect(await statusOf(cask, "/fresh/a")).toBe(200);
  expect(await statusOf(cask, "/fresh/a", null)).toBe(403);
}
