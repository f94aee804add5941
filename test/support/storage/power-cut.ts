import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { type Random, SystemRandom } from "../../../src/core/random.ts";
import type { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import { Acknowledged } from "../processes/acknowledged.ts";
import { cutOff, type FileSystemName, makeImage, makeImageOf, whileMounted } from "./loop-disk.ts";
import { openTiers, type Tiers } from "./real-tiers.ts";

const WRITER = resolve("test/support/processes/put-blobs.ts");
const IMAGE_BYTES = 256 * 1024 * 1024;
const INNER_IMAGE_BYTES = 512 * 1024 * 1024;
const LEAST_MS = 150;
const SPREAD_MS = 700;

const execute = promisify(execFile);

export type Defect = "without-fsync" | "without-file-fsync" | "without-folder-fsync";

export interface CutResult {
  /** Blobs that were acknowledged before the cut. */
  readonly acknowledged: number;
  readonly faults: readonly string[];
}

/**
 * A process stores blobs on a disk image. At a random moment all writes to the image are stopped,
 * and it is copied. (A copy made during writes could contain old data with newer metadata, which no
 * disk does.) Like a disk after a power cut, the copy has everything that had reached the disk, and
 * nothing from the page cache. It is mounted, which replays its journal, and must have all blobs
 * that were acknowledged before.
 *
 * `cutOff` works only on ext4. So the image of another file system lies on an ext4 volume, and that one is cut off.
 */
export async function cutPower(
  tiers: Tiers,
  defect: Defect | undefined,
  random: Random,
  fileSystem: FileSystemName = "ext4",
): Promise<CutResult> {
  const folder = await mkdtemp(join(tmpdir(), "cask-power-cut-"));
  const ext4Image = join(folder, "image");
  const ext4 = join(folder, "ext4");
  const copy = join(folder, "copy");
  const mounted = join(folder, "mounted");
  const cut = { ext4, copy, tiers, defect, random };
  try {
    await makeImage(ext4Image, fileSystem === "ext4" ? IMAGE_BYTES : 2 * INNER_IMAGE_BYTES);
    const said = await whileMounted(ext4Image, ext4, async () => {
      if (fileSystem === "ext4") return writeUntilCut({ ...cut, mounted: ext4, image: ext4Image });
      const image = join(ext4, "image");
      await makeImageOf(fileSystem, image, INNER_IMAGE_BYTES);
      return whileMounted(image, mounted, () => writeUntilCut({ ...cut, mounted, image }));
    });
    const faults = await whileMounted(copy, mounted, () => faultsOf(join(mounted, "root"), tiers, said));
    return { acknowledged: said.certain, faults };
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

interface Cut {
  /** The mount point to cut off. */
  readonly ext4: string;
  readonly mounted: string;
  readonly image: string;
  readonly copy: string;
  readonly tiers: Tiers;
  readonly defect: Defect | undefined;
  readonly random: Random;
}

/**
 * The acknowledgements are recorded before the cut, because blobs that are acknowledged later may
 * or may not be in the copy.
 */
async function writeUntilCut({ ext4, mounted, image, copy, tiers, defect, random }: Cut): Promise<Acknowledged> {
  const args = [WRITER, join(mounted, "root"), "endless", tiers, ...(defect ? [defect] : [])];
  const writer = spawn(process.execPath, args, { stdio: ["pipe", "pipe", "inherit"] });
  const closed = once(writer, "close"); // after the end of its output
  const said = new Acknowledged();
  let output = "";
  writer.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
  });
  try {
    await once(writer.stdout, "data");
    writer.stdin.write("go\n");
    while (!output.includes('"done"')) await once(writer.stdout, "data");
    await sleep(LEAST_MS + SPREAD_MS * random.next());
    const atRead = output.lastIndexOf("\n") + 1;
    said.read(output);
    mustRun(writer);
    await cutOff(ext4);
    await execute("cp", ["--reflink=never", "--sparse=always", image, copy]);
    writer.kill("SIGKILL");
    await closed;
    said.readUncertain(output.slice(atRead));
    return said;
  } finally {
    writer.kill("SIGKILL");
    await closed;
  }
}

function mustRun(writer: ChildProcess): void {
  if (writer.exitCode !== null) throw new Error("the process exited before the power cut");
}

async function faultsOf(root: string, tiers: Tiers, said: Acknowledged): Promise<string[]> {
  let backend: DiskBackend;
  try {
    backend = await openTiers(root, tiers, { random: new SystemRandom(), onNotice: () => undefined });
  } catch (error) {
    return [`the data folder does not open: ${error}`];
  }
  try {
    return await said.faults(backend);
  } finally {
    await backend.close();
  }
}
