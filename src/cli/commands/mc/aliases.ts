/** Aliases are in mc's own `config.json`. Where that can't be written, each is a file in a private spare folder. */

import { lstat, mkdir, readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { decodeText } from "../../../core/text.ts";
import { type Call, unless } from "./call.ts";

export interface Alias {
  readonly url: string;
  /** Empty for anonymous requests. */
  readonly accessKey: string;
  readonly secretKey: string;
  readonly sessionToken?: string | undefined;
  /** An obsolete form has set it while its server did not respond, so each use must check for a takeover. */
  readonly isObsolete?: boolean | undefined;
}

const LOCAL: Alias = { url: "http://localhost:9000", accessKey: "", secretKey: "" };
const UNREADABLE = ["ENOENT", "ENOTDIR", "EACCES"];
const UNWRITABLE = [...UNREADABLE, "EROFS", "EPERM", "EBUSY", "EEXIST"];

export function configFolder(call: Call): string {
  return call.value("config-dir") || join(call.io.env["HOME"] || call.io.env["USERPROFILE"] || "/", ".mc");
}

function spareFolder(call: Call): string {
  return join(call.value("config-dir") || call.io.env["TMPDIR"] || "/tmp", `.cask-aliases-${process.getuid?.()}`);
}

/** Anybody can create the spare folder in /tmp, to plant an alias or to collect secrets. */
async function isOwn(folder: string): Promise<boolean> {
  const found = await lstat(folder).catch(unless(...UNREADABLE));
  return found?.isDirectory() === true && found.uid === process.getuid?.();
}

async function readConfig(call: Call): Promise<Record<string, Alias>> {
  const file = join(configFolder(call), "config.json");
  const text = await readFile(file).then(decodeText, unless(...UNREADABLE));
  try {
    const { aliases, hosts } = JSON.parse(text || "{}");
    return aliases ?? hosts ?? {};
  } catch (cause) {
    throw new Error(`${file} is not valid JSON: correct it, or remove it`, { cause });
  }
}

export async function readAliases(call: Call): Promise<Map<string, Alias>> {
  const all = new Map(Object.entries({ local: LOCAL, ...(await readConfig(call)) }));
  const spare = spareFolder(call);
  for (const name of (await isOwn(spare)) ? (await readdir(spare)).filter(isAliasName) : []) {
    const [, url = "", accessKey = "", secretKey = "", mark] =
      /^(.*)\n(.*?):(.*)(\nobsolete)?/.exec(await readFile(join(spare, name), "utf8")) ?? [];
    all.set(name, { url, accessKey, secretKey, isObsolete: mark !== undefined });
  }
  for (const [name, value] of Object.entries(call.io.env)) {
    if (name.startsWith("MC_HOST_") && value) all.set(name.slice("MC_HOST_".length), aliasIn(value));
  }
  return all;
}

/**
 * Reads `http://KEY:SECRET[:TOKEN]@HOST`, which is not percent-encoded. Only its length tells a token from a secret's
 * end.
 */
function aliasIn(text: string): Alias {
  const [, scheme, accessKey = "", secretKey = "", sessionToken, host] =
    /^(\w+:\/\/)(.*?):(.*?)(?::([^:@]{64,}))?@([^@]*)$/.exec(text) ?? [];
  return { url: scheme ? scheme + host : text, accessKey, secretKey, sessionToken };
}

export function isAliasName(name: string): boolean {
  return /^[\w-]+$/.test(name);
}

/** `target`: the name, and optionally a path. */
export async function findAlias(call: Call, target: string): Promise<Alias> {
  const [name = ""] = target.split("/");
  const alias = (await readAliases(call)).get(name);
  if (!alias) throw new Error(`there is no alias \`${name}\`: run mc alias set ALIAS URL KEY SECRET`);
  checkUrl(name, alias);
  return alias;
}

export function checkUrl(name: string, { url }: Alias): void {
  if (!/^https?:\/\/[^/@?#]+\/*$/i.test(url) || !URL.canParse(url))
    throw new Error(`the URL of \`${name}\` must look like http://HOST:PORT`);
}

/** Without `alias`, removes the name. */
export async function storeAlias(call: Call, name: string, alias?: Alias): Promise<void> {
  const stored = await readConfig(call);
  const spare = spareFolder(call);
  const aliases = { ...stored, [name]: alias && { ...alias, api: "s3v4", path: "auto" } };
  try {
    await mkdir(configFolder(call), { recursive: true, mode: 0o700 });
    await replace(join(configFolder(call), "config.json"), JSON.stringify({ version: "10", aliases }, null, "\t"));
  } catch (error) {
    unless(...UNWRITABLE)(error);
    if (alias) {
      const mark = alias.isObsolete ? "obsolete\n" : "";
      await mkdir(spare, { mode: 0o700 }).catch(unless(...UNWRITABLE));
      if (await isOwn(spare))
        return replace(join(spare, name), `${alias.url}\n${alias.accessKey}:${alias.secretKey}\n${mark}`);
      throw new Error(`cannot write in ${configFolder(call)} or ${spare}: use --config-dir or MC_HOST_${name}`);
    }
    if (Object.hasOwn(stored, name)) throw error;
  }
  if (await isOwn(spare)) await rm(join(spare, name), { force: true });
}

/** Replaces the file atomically, because a health check may read it at any moment. */
async function replace(file: string, text: string): Promise<void> {
  const temporary = `${file}.${process.pid}`;
  try {
    await writeFile(temporary, text, { mode: 0o600 });
    await rename(temporary, file);
  } finally {
    await rm(temporary, { force: true });
  }
}
