import { readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";

/** A built checkout of any commit. Paths are relative to its root. */
export class Checkout {
  private readonly root: string;

  constructor(root: string) {
    this.root = resolve(root);
  }

  import(path: string) {
    return import(pathToFileURL(join(this.root, path)).href);
  }

  read(path: string): string {
    return readFileSync(join(this.root, path), "utf8");
  }

  /** Returns the texts of all files below a folder whose relative paths match. */
  readAll(folder: string, pattern: RegExp): string[] {
    return readdirSync(join(this.root, folder), { recursive: true, encoding: "utf8" })
      .filter((path) => pattern.test(path))
      .map((path) => this.read(join(folder, path)));
  }
}

/** Returns the first group of each match. */
export function captures(text: string, pattern: RegExp): string[] {
  return Array.from(text.matchAll(pattern), (match) => match[1] as string);
}
