import { type Command, Option } from "commander";
import type { Cask } from "../client/cask-on-node.ts";
import { RIGHTS } from "../core/access-key.ts";
import { CaskError } from "../core/errors.ts";
import { type AddedKey, type KeyList, oldSecretAdvice } from "../http/pages/keys-page.ts";
import { pathTo } from "../http/routes.ts";
import { type Terminal, table } from "./terminal.ts";

/** `cask key add|list|remove` */
export function addKeyCommands(cask: Command, admin: () => Cask, terminal: () => Terminal): void {
  const key = cask.command("key").description("add, list and remove access keys (CASK_CLUSTER_SECRET)");
  key
    .command("add <name> <buckets...>")
    .description("make a key for these buckets, or for '*', and print its secret")
    .addOption(new Option("--right <right>", "what it may do").choices(RIGHTS).default("write"))
    .action((name, buckets: string[], { right }) => add(admin(), terminal(), { name, right, buckets: buckets.join() }));
  key
    .command("list")
    .description("list all keys, without their secrets")
    .action(() => list(admin(), terminal()));
  key
    .command("remove <name>")
    .description("remove a key on all nodes")
    .action((name) => remove(admin(), terminal(), name));
}

async function add(cask: Cask, terminal: Terminal, fields: object): Promise<void> {
  const added = await post<AddedKey>(cask, pathTo("keys"), fields);
  const examples = Object.entries(added.examples).map(([program, lines]) => `# ${program}\n${lines}`);
  const first = `added ${added.name}; its secret is shown only once: ${added.secret}`;
  await terminal.result(added, [first, ...examples].join("\n\n"));
}

async function list(cask: Cask, terminal: Terminal): Promise<void> {
  const all = await cask.requests.json<KeyList>(pathTo("keys"));
  const rows = all.keys.map(({ name, right, buckets, created, problem }) => {
    return [name, right, buckets?.join() ?? "*", created?.slice(0, 10) ?? "in CASK_ACCESS_KEYS", problem ?? ""];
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
