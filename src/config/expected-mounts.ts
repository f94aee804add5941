/**
 * Tells an unmounted drive from a new one. The bare mount point is an empty folder in both cases, so the evidence must
 * lie outside the drive: /etc/fstab lists the mount point, or a note in the user's home folder says that a node has run
 * below it. A note is about a mount point and not about a data folder, so a node whose folder was deleted starts empty.
 */

import { hash } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, readFile, realpath, rm, stat, writeFile } from "node:fs/promises";
import { homedir, hostname } from "node:os";
import path from "node:path";
import * as v from "valibot";
import { systemCode } from "../core/errors.ts";
import { count, type Parsed, text } from "../core/json.ts";
import { mountEntryOf, mountPointsOfFstab } from "../core/system/mount-table.ts";
import { cannotStartYet } from "./transient-refusal.ts";

/** With this file in a folder, an operator says that the folder is meant to replace a drive. */
export const REBUILD_MARKER = "cask-rebuild";

const FSTAB = "/etc/fstab";

/** See `MountEntry`. */
const MOUNT = v.object({ mountPoint: text, bindDepth: count() });
type Mount = Parsed<typeof MOUNT>;

interface ExpectedMount extends Mount {
  /** The file that names the mount point: /etc/fstab, or a note. */
  readonly source: string;
}

/** Rejects with BAD_CONFIG if the folder belongs on a drive that is not mounted. Changes nothing. */
export async function assertMounted(folder: string): Promise<void> {
  const [missing] = await missingMountsOf(folder);
  if (!missing) return;
  const marker = path.resolve(folder, REBUILD_MARKER);
  if (existsSync(marker)) return;
  throw cannotStartYet(
    `the drive of ${folder} is not mounted: according to ${missing.source}, it belongs at ${missing.mountPoint}. ` +
      `Mount it or a new one. To use the folder without that drive, create the file ${marker}`,
  );
}

/** Notes the mount point of a folder that is in use. Never rejects: a service may have no home folder to write to. */
export async function rememberMount(folder: string): Promise<void> {
  try {
    const mount = await mountHolding(await realPathOf(folder));
    const note = noteOn(mount.mountPoint);
    // A note on the drive itself would be missing whenever the drive is.
    if (isWithin(await realPathOf(note), mount.mountPoint)) return;
    const content = `${JSON.stringify(mount)}\n`;
    if ((await readFile(note, "utf8").catch(() => null)) === content) return;
    await mkdir(path.dirname(note), { recursive: true, mode: 0o700 });
    await writeFile(note, content, { flush: true });
  } catch (_onlyFstabProtects) {
    return;
  }
}

/**
 * Ends the expectation that an operator has overruled with a marker, and removes the marker. The marker stays while
 * /etc/fstab still lists the drive, because each start needs it then.
 */
export async function useUpMarker(folder: string): Promise<void> {
  if (!existsSync(path.join(folder, REBUILD_MARKER))) return;
  const missing = await missingMountsOf(folder);
  if (missing.some(({ source }) => source === FSTAB)) return;
  for (const { source: note } of missing) await rm(note, { force: true });
  await rm(path.join(folder, REBUILD_MARKER), { force: true });
}

async function missingMountsOf(folder: string): Promise<ExpectedMount[]> {
  const real = await realPathOf(folder);
  const actual = await mountHolding(real);
  const expected = [...(await mountsInFstab()), ...(await notesAbove(real))];
  return expected.filter(({ mountPoint, bindDepth }) => {
    if (!isWithin(real, mountPoint)) return false;
    // A container gets its mount point even if the host lacks the drive, but then from deeper within a file system.
    if (mountPoint === actual.mountPoint) return actual.bindDepth > bindDepth;
    return isWithin(mountPoint, actual.mountPoint);
  });
}

/** Returns the entries of /etc/fstab that are not mounted. A bind mount may be on the same device as its parent. */
async function mountsInFstab(): Promise<ExpectedMount[]> {
  const fstab = await readFile(FSTAB, "utf8").catch(() => "");
  const isMounted = (mountPoint: string) => mountEntryOf(mountPoint)?.mountPoint === mountPoint;
  const missing: ExpectedMount[] = [];
  // Mount points in use are not resolved, because a look at another drive could hang.
  for (const named of mountPointsOfFstab(fstab).filter((each) => !isMounted(each))) {
    const mountPoint = await realPathOf(named).catch(() => named);
    if (!isMounted(mountPoint)) missing.push({ mountPoint, bindDepth: Number.POSITIVE_INFINITY, source: FSTAB });
  }
  return missing;
}

async function notesAbove(real: string): Promise<ExpectedMount[]> {
  const notes: ExpectedMount[] = [];
  for (let folder = real; folder !== path.dirname(folder); folder = path.dirname(folder)) {
    try {
      const source = noteOn(folder);
      notes.push({ ...v.parse(MOUNT, JSON.parse(await readFile(source, "utf8"))), source });
    } catch (_noUsableNote) {
      // Most folders are no mount points.
    }
  }
  return notes;
}

/** The name depends on the host, because several machines may share a home folder. */
function noteOn(mountPoint: string): string {
  const name = hash("sha256", `${hostname()} ${mountPoint}`).slice(0, 16);
  return path.join(homedir(), ".local", "state", "cask", "mounts", `${name}.json`);
}

/** Looks past bind mounts of folders onto themselves, which systemd makes for the folders that a service may write. */
async function mountHolding(real: string): Promise<Mount> {
  let top = real;
  while ((await deviceOf(top)) === undefined) top = path.dirname(top);
  const device = await deviceOf(top);
  while (top !== path.dirname(top) && (await deviceOf(path.dirname(top))) === device) top = path.dirname(top);
  const entry = mountEntryOf(top);
  return { mountPoint: entry?.mountPoint ?? top, bindDepth: entry?.bindDepth ?? 0 };
}

/** Returns undefined if the path does not exist. */
function deviceOf(file: string): Promise<number | undefined> {
  return stat(file).then(({ dev }) => dev, ignoreIfAbsent);
}

/** Resolves the symbolic links in the part of the path that exists. */
async function realPathOf(file: string): Promise<string> {
  const absolute = path.resolve(file);
  const real = await realpath(absolute).catch(ignoreIfAbsent);
  return real ?? path.join(await realPathOf(path.dirname(absolute)), path.basename(absolute));
}

/** A path that this user can't reach counts as absent too. Whoever opens it reports why. */
function ignoreIfAbsent(error: unknown): undefined {
  if (!["ENOENT", "ENOTDIR", "EACCES"].includes(systemCode(error) ?? "")) throw error;
  return undefined;
}

function isWithin(file: string, folder: string): boolean {
  return folder === path.sep || `${file}${path.sep}`.startsWith(`${folder}${path.sep}`);
}
