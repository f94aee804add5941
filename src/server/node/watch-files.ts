import { readdir, stat } from "node:fs/promises";
import path from "node:path";
import type { Clock } from "../../core/async/clock.ts";
import { messageOf } from "../../core/errors.ts";

const POLL_MS = 3_000;
const FOLDER_DEPTH = 2;

/** In a watched folder, only these files count. Others, such as the log of a renewal job, may never come to rest. */
const WATCHED_FILE = /\.(crt|cert?|key|pem)$/;

/**
 * Calls `load` once the files have stayed the same between two polls: after the start, and after each change. While it
 * returns false, each poll calls it again. Returns a function that stops this.
 *
 * Unlike file system events, polling follows replaced links, and works on bind mounts and network file systems.
 */
export function watchFiles(paths: readonly string[], clock: Clock, load: () => Promise<boolean>): () => void {
  let previous: string | undefined;
  let loaded: string | undefined;
  let isStopped = false;
  const poll = async () => {
    let current = "";
    for (const each of paths) current += await versionOf(each, 0);
    if (!isStopped && current === previous && current !== loaded && (await load())) loaded = current;
    previous = current;
    if (!isStopped) cancel = clock.timer(POLL_MS, poll);
  };
  let cancel = clock.timer(POLL_MS, poll);
  return () => {
    isStopped = true;
    cancel();
  };
}

/** Makes one call at a time, so that a hanging file system occupies only one thread. */
async function versionOf(place: string, depth: number): Promise<string> {
  try {
    const stats = await stat(place);
    if (!stats.isDirectory()) {
      const isWatched = depth === 0 || WATCHED_FILE.test(place);
      return isWatched ? `${place} ${stats.ino} ${stats.size} ${stats.mtimeMs} ${stats.ctimeMs}\n` : "";
    }
    const names = depth < FOLDER_DEPTH ? await readdir(place) : [];
    let version = "";
    for (const name of names.filter((each) => !each.startsWith("."))) {
      version += await versionOf(path.join(place, name), depth + 1);
    }
    return version;
  } catch (error) {
    return messageOf(error);
  }
}
