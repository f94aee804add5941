import type { Call } from "./call.ts";

type Run = (call: Call, ...operands: string[]) => Promise<void>;

export interface Operand {
  /** How the usage text shows it, such as `[SECRET]` or `TARGET...`. */
  readonly usage: string;
  readonly isOptional: boolean;
  readonly isRepeated: boolean;
  /** A secret may begin with a dash without being a flag. */
  readonly isSecret: boolean;
}

export interface Flag {
  readonly name: string;
  readonly takesValue: boolean;
}

export interface Command {
  readonly run: Run;
  readonly operands: readonly Operand[];
  readonly flags: readonly Flag[];
}

function command(run: Run, operands: string, flags = ""): Command {
  return { run, operands: operands.split(" ").map(operandOf), flags: flagsOf(flags) };
}

function operandOf(usage: string): Operand {
  return {
    usage,
    isOptional: usage.startsWith("["),
    isRepeated: usage.endsWith("..."),
    isSecret: usage === "[SECRET]",
  };
}

/** Parses names that are separated by spaces. One that ends with `=` takes a value. */
export function flagsOf(names: string): Flag[] {
  return (names.match(/\S+/g) ?? []).map((name) => ({ name: name.replace("=", ""), takesValue: name.endsWith("=") }));
}

/** Modules load on use, so that health checks with `mc ready` don't pay for the S3 SDK. */
function from<Name extends string>(load: () => Promise<Record<Name, Run>>): (name: Name, ...first: string[]) => Run {
  return (name, ...first) =>
    async (call, ...operands) =>
      (await load())[name](call, ...first, ...operands);
}

const accounts = from(() => import("./commands/service-accounts.ts"));
const admin = from(() => import("./commands/admin.ts"));
const alias = from(() => import("./commands/alias.ts"));
const anonymous = from(() => import("./commands/anonymous.ts"));
const buckets = from(() => import("./commands/buckets.ts"));
const copy = from(() => import("./commands/copy.ts"));
const events = from(() => import("./commands/events.ts"));
const health = from(() => import("./commands/ready.ts"));
const lifecycle = from(() => import("./commands/lifecycle.ts"));
const objects = from(() => import("./commands/objects.ts"));

export const GLOBAL_FLAGS = flagsOf("config-dir= json insecure quiet no-color disable-pager debug");
const ACCOUNT_FLAGS = "secret-key= policy= name= description= expiry= expiry-duration=";
const RULE_FLAGS =
  "id= prefix= tags= expire-days= expiry-date= expire-delete-marker noncurrent-expire-days= noncurrent-expire-newer=";

export const COMMANDS: ReadonlyMap<string, Command> = new Map(
  Object.entries<Command>({
    "alias set": command(alias("set"), "ALIAS URL [KEY] [SECRET] [API]", "api= path="),
    "alias ls": command(alias("list"), "[ALIAS]"),
    "alias rm": command(alias("remove"), "ALIAS"),
    ready: command(health("ready"), "ALIAS", "cluster-read maintenance"),
    mb: command(buckets("make"), "TARGET...", "ignore-existing with-lock with-versioning region="),
    rb: command(buckets("remove"), "TARGET...", "force dangerous"),
    ls: command(objects("list"), "TARGET...", "recursive summarize"),
    stat: command(objects("stat"), "TARGET..."),
    cat: command(objects("cat"), "TARGET..."),
    rm: command(objects("remove"), "TARGET...", "recursive force dangerous versions older-than="),
    cp: command(copy("copy"), "SOURCE... TARGET", "recursive attr= tags= storage-class="),
    mirror: command(copy("mirror"), "SOURCE TARGET", "overwrite remove exclude= attr= storage-class= region="),
    "anonymous set": command(anonymous("set"), "PERMISSION TARGET", "recursive"),
    "anonymous set-json": command(anonymous("setJson"), "FILE TARGET"),
    "anonymous get": command(anonymous("get"), "TARGET"),
    "anonymous get-json": command(anonymous("getJson"), "TARGET"),
    "anonymous ls": command(anonymous("list"), "TARGET"),
    "version enable": command(buckets("setVersioning", "Enabled"), "TARGET"),
    "version suspend": command(buckets("setVersioning", "Suspended"), "TARGET"),
    "version info": command(buckets("showVersioning"), "TARGET"),
    "ilm add": command(lifecycle("add"), "TARGET", RULE_FLAGS),
    "ilm ls": command(lifecycle("list"), "TARGET"),
    "ilm rm": command(lifecycle("remove"), "TARGET", "id= all force"),
    "ilm import": command(lifecycle("importRules"), "TARGET"),
    "ilm export": command(lifecycle("exportRules"), "TARGET"),
    "event add": command(events("add"), "TARGET ARN", "event= prefix= suffix= ignore-existing"),
    "event ls": command(events("list"), "TARGET [ARN]"),
    "event rm": command(events("remove"), "TARGET [ARN]", "event= prefix= suffix= force"),
    "admin info": command(admin("info"), "ALIAS"),
    "admin user add": command(admin("addUser"), "ALIAS [USER] [SECRET]"),
    "admin user ls": command(admin("listUsers"), "ALIAS"),
    "admin user info": command(admin("showUser"), "ALIAS USER"),
    "admin user rm": command(admin("removeUser"), "ALIAS USER"),
    "admin user enable": command(admin("setStatus", "Enabled"), "ALIAS USER"),
    "admin user disable": command(admin("setStatus", "Disabled"), "ALIAS USER"),
    "admin policy create": command(admin("createPolicy"), "ALIAS POLICY FILE"),
    "admin policy ls": command(admin("listPolicies"), "ALIAS"),
    "admin policy info": command(admin("showPolicy"), "ALIAS POLICY"),
    "admin policy rm": command(admin("removePolicy"), "ALIAS POLICY"),
    "admin policy attach": command(admin("attach", "attach"), "ALIAS POLICY...", "user="),
    "admin policy detach": command(admin("attach", "detach"), "ALIAS POLICY...", "user="),
    "admin policy set": command(admin("setPolicy", "set"), "ALIAS POLICY user=USER"),
    "admin policy update": command(admin("setPolicy", "attach"), "ALIAS POLICY user=USER"),
    "admin policy unset": command(admin("setPolicy", "detach"), "ALIAS POLICY user=USER"),
    "admin policy entities": command(admin("listAttachments"), "ALIAS", "user= policy="),
    "admin accesskey create": command(accounts("create"), "ALIAS [USER]", `access-key= ${ACCOUNT_FLAGS}`),
    "admin accesskey edit": command(accounts("edit", ""), "ALIAS KEY", ACCOUNT_FLAGS),
    "admin accesskey ls": command(accounts("list"), "ALIAS [USER]"),
    "admin accesskey info": command(accounts("show"), "ALIAS KEY"),
    "admin accesskey rm": command(accounts("remove"), "ALIAS KEY"),
    "admin accesskey enable": command(accounts("edit", "on"), "ALIAS KEY"),
    "admin accesskey disable": command(accounts("edit", "off"), "ALIAS KEY"),
  }),
);

/** Other names of commands and groups, from all releases of mc. `list` and `remove` mean `ls` and `rm` in any group. */
export const COMMAND_SYNONYMS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    "config host": "alias",
    "alias add": "alias set",
    policy: "anonymous",
    "ilm rule": "ilm",
    events: "event",
    "admin policy add": "admin policy create",
    "admin user svcacct": "admin accesskey",
    "admin accesskey add": "admin accesskey create",
    "admin accesskey set": "admin accesskey edit",
  }),
);

export const FLAG_SYNONYMS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    C: "config-dir",
    h: "help",
    l: "with-lock",
    p: "ignore-existing",
    q: "quiet",
    r: "recursive",
    u: "user",
    v: "version",
    dp: "disable-pager",
    sc: "storage-class",
    comment: "description",
    "config-folder": "config-dir",
    lookup: "path",
    "expiry-days": "expire-days",
    "expired-object-delete-marker": "expire-delete-marker",
    "noncurrentversion-expiration-days": "noncurrent-expire-days",
  }),
);
