import { readFile } from "node:fs/promises";
import { buffer } from "node:stream/consumers";
import { type Command, Option } from "commander";
import {
  type AddedKey,
  type KeyDecision,
  type KeyList,
  missingBucketAdvice,
  oldSecretAdvice,
  type PolicyList,
  permissionsOf,
} from "../../api/schemas/keys.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { GRANTED_RIGHTS, PURPOSES } from "../../core/grants.ts";
import { decodeDocument } from "../../core/text.ts";
import { type Terminal, table } from "./terminal.ts";

/** `cask key …` */
export function addKeyCommands(cask: Command, admin: () => Cask, terminal: () => Terminal): void {
  const key = cask.command("key").description("manage access keys and their policies (admin)");
  key
    .command("add <name> [places...]")
    .description("create a key for '*', buckets or folders, and print its secret: photos/uploads/ photos/public/:read")
    .addOption(
      new Option("--right <right>", "the permission for entries without a :right suffix")
        .choices(GRANTED_RIGHTS)
        .default("write"),
    )
    .option("--blobs", "in place of buckets: only store and fetch blobs by hash, or with --right read only fetch them")
    .addOption(
      new Option("--metrics", "in place of buckets: only read the metrics")
        .conflicts("blobs")
        .implies({ right: "read" }),
    )
    .option("--policies <names>", "attach these policies, separated by commas")
    .option("--for <time>", "expire the key after a duration, such as 12h or 90d")
    .option("--secret-from <file>", "read the secret from this file, or from standard input with -")
    .action((name, places, options) => add(admin(), terminal(), name, places, options));
  key
    .command("list")
    .description("list all keys, without their secrets")
    .action(() => list(admin(), terminal()));
  key
    .command("remove <name>")
    .description("remove a key on all nodes")
    .action((name) => remove(admin(), terminal(), name));
  key
    .command("can <name> <action> [place]")
    .description("show which statement decides a request: shop s3:GetObject photos/cat.jpg")
    .option("--no-tls", "for a request over plain HTTP")
    .action(async (name, action, place, { tls }) => {
      const query = new URLSearchParams({ name, action, place: place ?? "", tls });
      const decision = await admin().requests.json<KeyDecision>(`${pathTo("key-can")}?${query}`);
      await terminal().result(decision, `${decision.allowed ? "yes" : "no"}: ${decision.reason}`);
    });
  addPolicyCommands(key, admin, terminal);
}

function addPolicyCommands(key: Command, admin: () => Cask, terminal: () => Terminal): void {
  const send = async (route: Parameters<typeof pathTo>[0], fields: object) => {
    const result = await post<{ readonly done: string }>(admin(), pathTo(route), fields);
    await terminal().result(result, result.done);
  };
  for (const change of ["attach", "detach"]) {
    key
      .command(`${change} <name> <policies...>`)
      .description(change === "attach" ? "attach policies to a key" : "detach policies from a key")
      .action((name, policies: string[]) => send("change-key", { name, change, policies: policies.join() }));
  }
  for (const change of ["disable", "enable"]) {
    key
      .command(`${change} <name>`)
      .description(`${change} a key and its temporary credentials`)
      .action((name) => send("change-key", { name, change }));
  }
  const policy = key.command("policy").description("store, show and remove policies");
  const all = () => admin().requests.json<PolicyList>(pathTo("policies"));
  policy
    .command("put <name> <file>")
    .description("add or replace a policy from a file, or from standard input with -")
    .action(async (name, file) => send("policies", { name, policy: await documentIn(file) }));
  policy
    .command("list")
    .description("list the names of all policies")
    .action(async () => {
      const found = await all();
      await terminal().result(
        found,
        found.policies.map(({ name }) => name),
      );
    });
  policy
    .command("show <name>")
    .description("print a policy")
    .action(async (name) => {
      const found = (await all()).policies.find((each) => each.name === name);
      if (!found) throw new CaskError("NOT_FOUND", `there is no policy ${name}`);
      await terminal().result(found, policyLines(found.policy));
    });
  policy
    .command("remove <name>")
    .description("remove a policy that is not attached to any key")
    .action((name) => send("remove-policy", { name }));
}

interface AddOptions {
  readonly right: string;
  readonly blobs?: true;
  readonly metrics?: true;
  readonly policies?: string;
  readonly for?: string;
  readonly secretFrom?: string;
}

async function add(cask: Cask, terminal: Terminal, name: string, places: string[], options: AddOptions): Promise<void> {
  const { secretFrom, blobs: _blobs, metrics: _metrics, ...others } = options;
  const only = PURPOSES.find((purpose) => options[purpose]);
  if (others.for === "") throw new CaskError("BAD_REQUEST", "--for: expected a time, such as 12h or 90d");
  // The node splits a text at commas, so "a,b" names two buckets. A prefix may contain commas, and needs a list.
  const buckets = places.some((place) => place.includes("/")) ? places : places.join();
  const secret = secretFrom === undefined ? undefined : await secretIn(secretFrom);
  const added = await post<AddedKey>(cask, pathTo("keys"), { name, buckets, only, ...others, key_secret: secret });
  const { secret: _known, examples: _withSecret, ...withoutSecret } = added;
  if (secret === undefined) await showSecret(terminal, added);
  else await terminal.result(withoutSecret, `added ${name} with the given secret`);
  if (added.ends) terminal.note(`valid until ${added.ends}`);
  for (const bucket of added.missing_buckets ?? []) terminal.note(missingBucketAdvice(bucket));
}

/** In JSON, tabs and carriage returns can only be layout. A terminal would show them encoded. */
function policyLines(policy: string): string[] {
  const shown = process.stdout.isTTY ? policy.replaceAll("\t", "  ").replaceAll("\r", "") : policy;
  return shown.split("\n");
}

async function showSecret(terminal: Terminal, added: AddedKey): Promise<void> {
  const examples = Object.entries(added.examples).flatMap(([program, lines]) => [
    "",
    `# ${program}`,
    ...lines.split("\n"),
  ]);
  const first = `added ${added.name}; its secret is shown only once: ${added.secret}`;
  await terminal.result(added, [first, ...examples]);
}

async function documentIn(path: string): Promise<string> {
  return decodeDocument(await bytesIn(path), path === "-" ? "the standard input" : path).trim();
}

async function secretIn(path: string): Promise<string> {
  return decodeDocument(await bytesIn(path), "the secret").trim();
}

function bytesIn(path: string): Promise<Buffer> {
  const read = path === "-" ? buffer(process.stdin) : readFile(path);
  return read.catch((error: unknown) => {
    throw new CaskError("BAD_REQUEST", `cannot read ${path}: ${messageOf(error)}`, error);
  });
}

async function list(cask: Cask, terminal: Terminal): Promise<void> {
  const all = await cask.requests.json<KeyList>(pathTo("keys"));
  const rows = all.keys.flatMap((key) => {
    const { name, created, ends } = key;
    const problem = key.isDisabled ? "disabled" : key.problem;
    const more = [created?.slice(0, 10) ?? "in the settings", problem ?? (ends ? `ends ${ends.slice(0, 10)}` : "")];
    return permissionsOf(key).map(([right, places]) => [name, right, places.join(), ...more]);
  });
  await terminal.result(all, table([["NAME", "RIGHT", "BUCKETS", "ADDED", ""], ...rows]));
  if (all.needs_old_secret !== null) terminal.note(oldSecretAdvice(all.needs_old_secret));
}

async function remove(cask: Cask, terminal: Terminal, name: string): Promise<void> {
  const result = await post<{ readonly removed: boolean }>(cask, pathTo("remove-key"), { name });
  if (!result.removed)
    throw new CaskError("NOT_FOUND", `the access key ${name} does not exist; \`cask key list\` shows all`);
  await terminal.result(result, `removed ${name}: no node accepts it any more`);
}

/** Sends a change that is not idempotent, and so can't fail over. A health check first finds a node that responds. */
async function post<T>({ requests }: Cask, path: string, fields: object): Promise<T> {
  await (await requests.send(pathTo("healthz")))?.arrayBuffer();
  const body = () => new Blob([JSON.stringify(fields)], { type: "application/json" });
  return requests.json<T>(path, { method: "POST", body, isRepeatable: false });
}
