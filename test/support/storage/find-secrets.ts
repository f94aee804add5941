import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";

/** Returns the files in a folder that contain any of the texts. */
export async function filesWith(folder: string, ...texts: (string | Buffer)[]): Promise<string[]> {
  const found: string[] = [];
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    // A node may delete it meanwhile.
    const stored = entry.isFile() && (await readFile(join(entry.parentPath, entry.name)).catch(() => null));
    const bytes = stored && entry.name.endsWith(".gz") ? gunzipSync(stored) : stored;
    if (bytes && texts.some((text) => bytes.includes(text))) found.push(entry.name);
  }
  return found;
}
