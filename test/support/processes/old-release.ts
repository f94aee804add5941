import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, symlinkSync } from "node:fs";
import { delimiter, join, resolve } from "node:path";

/** The commits of the releases from which tests upgrade. */
const COMMITS = {
  "0.2.0": "c26416e1",
  "0.5.0": "a9ef0dd5",
  "0.6.0": "a81460ed",
  "0.7.0": "f313803e",
  "0.8.0": "250725c7",
  "0.9.0": "a26cc5aa",
  "0.10.0": "bd0a00bb",
  "0.11.0": "429c0922",
} as const;

type Release = keyof typeof COMMITS;

/** Returns in one line why the release can't be built here, or null. A shallow clone lacks its commit. */
export function whyNoRelease(release: Release): string | null {
  const commit = COMMITS[release];
  const hasCommit = spawnSync("git", ["cat-file", "-e", commit]).status === 0;
  return hasCommit ? null : `this checkout lacks the commit ${commit}`;
}

/**
 * Builds a release in an empty folder, with its own build script. It uses today's dependencies, so that it needs no
 * network. Their types may have changed since the release, so types are not checked.
 */
export function buildRelease(release: Release, folder: string): void {
  const commit = COMMITS[release];
  const paths = ["src", "deploy", "LICENSE", "package.json", "tsconfig*.json"];
  const archive = execFileSync("git", ["archive", commit, ...paths], { maxBuffer: Infinity });
  execFileSync("tar", ["-x", "-C", folder], { input: archive });
  symlinkSync(resolve("node_modules"), join(folder, "node_modules"));

  const { scripts } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  const script = scripts.build.replace("tsc ", "tsc --noCheck --declaration false ");
  const env = { PATH: resolve("node_modules/.bin") + delimiter + process.env["PATH"], CASK_COMMIT: commit };
  execFileSync("sh", ["-c", script], { cwd: folder, env });
}
