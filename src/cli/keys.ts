import { readFile } from "node:fs/promises";
import { text } from "node:stream/consumers";
import { type Command, Option } from "commander";
import type { Cask } from "../client/cask-on-node.ts";
import { CaskError, messageOf } from "../core/errors.ts";
import { GRANTED_RIGHTS, placesByRight } from "../core/grants.ts";
import { type AddedKey, type KeyList, missingBucketAdvice, oldSecretAdvice } from "../protocol/keys.ts";
import { pathTo } from "../protocol/routes.ts";
import { type Terminal, table } from "./terminal.ts";

/** `cask key add|list|remove` */
export function addKeyCommands(cask: Command, admin: () => Cask, terminal: () => Terminal): void {
  const key = cask.command("key").description("add, list and remove access keys (CASK_CLUSTER_SECRET)");
  key
    .command("add <name> <places...>")
    .description("make a key for '*', buckets or folders, and print its secret: photos/uploads/ photos/public/:read")
    .addOption(
      new Option("--right <right>", "what it may do in places without a :right")
        .choices(GRANTED_RIGHTS)
        .default("write"),
    )
    .option("--for <time>", "let the key end after a time, such as 12h or 90d")
    .option("--secret-from <file>", "take over the secret in this file, or in the standard input with -")
    .action((name, places, options) => add(admin(), terminal(), name, places, options));
  key
    .command("list")
    .description("list all keys, without their secrets")
    .action(() => list(admin(), terminal()));
  key
    .command("remove <name>")
    .description("remove a key on all nodes")
    .action((name) => remove(admin(), terminal(), name));
}

interface AddOptions {
  readonly right: string;
  readonly for?: string;
  readonly secretFrom?: string;
}

async function add(cask: Cask, terminal: Terminal, name: string, places: string[], options: AddOptions): Promise<void> {
  const { secretFrom, ...others } = options;
  if (others.for === "") throw new CaskError("BAD_REQUEST", "--for: expected a time, such as 12h or 90d");
  const buckets = places.some((place) => place.includes("/")) ? places : places.join(); // older nodes take no list
  const secret = secretFrom === undefined ? undefined : await secretIn(secretFrom);
  const added = await post<AddedKey>(cask, pathTo("keys"), { name, buckets, ...others, key_secret: secret });
  const { secret: _known, examples: _withSecret, ...withoutSecret } = added;
  if (secret === undefined) await showSecret(terminal, added);
  else await terminal.result(withoutSecret, `added ${name} with the given secret`);
  if (added.ends) terminal.note(`valid until ${added.ends}`);
  for (const bucket of added.missing_buckets ?? []) terminal.note(missingBucketAdvice(bucket));
}

async function showSecret(terminal: Terminal, added: AddedKey): Promise<void> {
  const examples = Object.entries(added.examples).map(([program, lines]) => `# ${program}\n${lines}`);
  const first = `added ${added.name}; its secret is shown only once: ${added.secret}`;
  await terminal.result(added, [first, ...examples].join("\n\n"));
}

async function secretIn(path: string): Promise<string> {
  const read = path === "-" ? text(process.stdin) : readFile(path, "utf8");
  const secret = await read.catch((error: unknown) => {
    throw new CaskError("BAD_REQUEST", `cannot read ${path}: ${messageOf(error)}`, error);
  });
  return secret.trim();
}

async function list(cask: Cask, terminal: Terminal): Promise<void> {
  const all = await cask.requests.json<KeyList>(pathTo("keys"));
  const rows = all.keys.flatMap((key) => {
    const { name, created, ends, problem } = key;
    const more = [created?.slice(0, 10) ?? "in CASK_ACCESS_KEYS", problem ?? (ends ? `ends ${ends.slice(0, 10)}` : "")];
    return placesByRight(key).map(([right, places]) => [name, right, places.join(), ...more]);
  });
  await terminal.result(all, table([["NAME", "RIGHT", "BUCKETS", "ADDED", ""], ...rows]));
  if (all.needs_old_secret !== null) terminal.note(oldSecretAdvice(all.needs_old_secret));
}

async function remove(cask: Cask, terminal: Terminal, name: string): Promise<void> {
  const result = await post<{ readonly removed: boolean }>(cask, pathTo("remove-key"), { name });
  if (!result.removed) throw new CaskError("NOT_FOUND", `no node accepts a key ${name}; \`cask key list\` shows all`);
  await terminal.result(result, `removed ${name}: no node accepts it any more`);
}

/** A repeated change would have another result. So a request that changes nothing finds a node that responds. */
async function post<T>({ requests }: Cask, path: string, fields: object): Promise<T> {
  await (await requests.send(pathTo("healthz")))?.arrayBuffer();
  const body = () => new Blob([JSON.stringify(fields)], { type: "application/json" });
  return requests.json<T>(path, { method: "POST", body, isRepeatable: false });
}
