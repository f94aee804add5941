import path from "node:path";
import type { SourceFile } from "./source-files.ts";

/**
 * What is in a folder, from the highest layer to the lowest. It may import only from layers below its
 * own, also not from others of the same layer.
 */
const LAYERS: Readonly<Record<string, ReadonlyArray<readonly string[]>>> = {
  src: [["main.ts", "cli"], ["server"], ["api"], ["config"], ["model"], ["client"], ["dht"], ["core"]],
  "src/cli": [["cask.ts"], ["commands"], ["import"], ["backup"]],
  "src/server": [["launch"], ["takeover"], ["node"]],
  "src/api": [["main"], ["s3", "console"], ["status"], ["serving"], ["access"], ["http"], ["schemas"]],
  "src/model": [["objects"], ["buckets"], ["notifications"], ["iam", "encryption"], ["metadata"], ["sql-index"]],
  "src/dht": [["node"], ["blobs", "repair"], ["replica"], ["cluster"], ["gossip", "peer", "placement", "storage"]],
  "src/model/metadata": [
    ["update-record.ts", "record-question.ts"],
    ["replication", "object-key.ts"],
    ["store", "quorums.ts"],
    ["collection.ts", "internal-objects.ts"],
    ["object-version.ts"],
    ["foreign-ids.ts"],
    ["protocol"],
  ],
  "src/api/http": [["server"], ["transfer"], ["html.ts"]],
};

interface Import {
  readonly from: string;
  readonly to: string;
}

/** Returns every violation of the rules with its reason. */
export function architectureViolations(files: readonly SourceFile[]): string[] {
  const imports = files.flatMap(importsOf);
  return [...imports.flatMap(violation), ...withoutLayer(files), ...circles(imports)];
}

/** Returns the files that these import, directly or through others, and the roots themselves. */
export function reachedFrom(roots: readonly string[], files: readonly SourceFile[]): string[] {
  const importsByFile = Map.groupBy(files.flatMap(importsOf), ({ from }) => from);
  const reached = new Set(roots);
  for (const file of reached) for (const { to } of importsByFile.get(file) ?? []) reached.add(to);
  return [...reached];
}

function importsOf({ path: from, text }: SourceFile): Import[] {
  const pattern = /(?:import|export)\s[^;"']*?from\s*["'](\.[^"']+)["']|import\s*\(?\s*["'](\.[^"']+)["']/g;
  return [...text.matchAll(pattern)].map((match) => ({
    from,
    to: path.posix.join(path.posix.dirname(from), (match[1] ?? match[2]) as string),
  }));
}

/** Returns the folder or file directly below `parent`. */
function entryOf(file: string, parent: string): string {
  return file.slice(parent.length + 1).split("/")[0] as string;
}

function layerOf(file: string, parent: string): number {
  return (LAYERS[parent] ?? []).findIndex((entries) => entries.includes(entryOf(file, parent)));
}

function violation({ from, to }: Import): string[] {
  if (/^src\/cli\/(?!import\/)/.test(from) && /^src\/api\/(?!schemas\/)/.test(to)) {
    return [`${from} imports ${to}, which is only for the server. Move what both need to api/schemas/`];
  }
  const parent = Object.keys(LAYERS).findLast((each) => from.startsWith(`${each}/`) && to.startsWith(`${each}/`));
  if (parent === undefined || entryOf(from, parent) === entryOf(to, parent)) return [];
  const own = layerOf(from, parent);
  const other = layerOf(to, parent);
  if (own >= other) return [`${from} imports ${to}, which is in ${own === other ? "the same" : "a higher"} layer`];
  return [];
}

function hasLayer(file: string): boolean {
  return Object.keys(LAYERS).every((parent) => !file.startsWith(`${parent}/`) || layerOf(file, parent) >= 0);
}

function withoutLayer(files: readonly SourceFile[]): string[] {
  return files.filter(({ path: file }) => !hasLayer(file)).map(({ path: file }) => `${file} is in no layer`);
}

function circles(imports: readonly Import[]): string[] {
  const targets = new Map<string, string[]>();
  for (const { from, to } of imports) targets.set(from, [...(targets.get(from) ?? []), to]);
  const done = new Set<string>();
  const found: string[] = [];
  const visit = (file: string, trail: readonly string[]) => {
    if (trail.includes(file)) {
      found.push(`circle: ${[...trail.slice(trail.indexOf(file)), file].join(" -> ")}`);
      return;
    }
    if (done.has(file)) return;
    for (const target of targets.get(file) ?? []) visit(target, [...trail, file]);
    done.add(file);
  };
  for (const file of targets.keys()) visit(file, []);
  return found;
}
