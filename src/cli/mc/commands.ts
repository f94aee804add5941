import type { Call } from "./call.ts";

type Run = (call: Call, ...operands: string[]) => Promise<void>;

/** `operands` also says how many there may be. A flag that ends with `=` takes a value. */
export type Command = readonly [run: Run, operands: string, flags?: string];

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

export const GLOBAL_FLAGS = "config-dir= json insecure quiet no-color disable-pager debug";
const ACCOUNT_FLAGS = "secret-key= policy= name= description= expiry= expiry-duration=";
const RULE_FLAGS =
  "id= prefix= tags= expire-days= expiry-date= expire-delete-marker noncurrent-expire-days= noncurrent-expire-newer=";

export const COMMANDS: ReadonlyMap<string, Command> = new Map(
  Object.entries<Command>({
    "alias set": [alias("set"), "ALIAS URL [KEY] [SECRET] [API]", "api= path="],
    "alias ls": [alias("list"), "[ALIAS]"],
    "alias rm": [alias("remove"), "ALIAS"],
    ready: [health("ready"), "ALIAS", "cluster-read maintenance"],
    mb: [buckets("make"), "TARGET...", "ignore-existing with-lock with-versioning region="],
    rb: [buckets("remove"), "TARGET...", "force dangerous"],
    ls: [objects("list"), "TARGET...", "recursive summarize"],
    stat: [objects("stat"), "TARGET..."],
    cat: [objects("cat"), "TARGET..."],
    rm: [objects("remove"), "TARGET...", "recursive force dangerous versions older-than="],
    cp: [copy("copy"), "SOURCE... TARGET", "recursive attr= tags= storage-class="],
    mirror: [copy("mirror"), "SOURCE TARGET", "overwrite remove exclude= attr= storage-class= region="],
    "anonymous set": [anonymous("set"), "PERMISSION TARGET", "recursive"],
    "anonymous set-json": [anonymous("setJson"), "FILE TARGET"],
    "anonymous get": [anonymous("get"), "TARGET"],
    "anonymous get-json": [anonymous("getJson"), "TARGET"],
    "anonymous ls": [anonymous("list"), "TARGET"],
    "version enable": [buckets("setVersioning", "Enabled"), "TARGET"],
    "version suspend": [buckets("setVersioning", "Suspended"), "TARGET"],
    "version info": [buckets("showVersioning"), "TARGET"],
    "ilm add": [lifecycle("add"), "TARGET", RULE_FLAGS],
    "ilm ls": [lifecycle("list"), "TARGET"],
    "ilm rm": [lifecycle("remove"), "TARGET", "id= all force"],
    "ilm import": [lifecycle("importRules"), "TARGET"],
    "ilm export": [lifecycle("exportRules"), "TARGET"],
    "event add": [events("add"), "TARGET ARN", "event= prefix= suffix= ignore-existing"],
    "event ls": [events("list"), "TARGET [ARN]"],
    "event rm": [events("remove"), "TARGET [ARN]", "event= prefix= suffix= force"],
    "admin info": [admin("info"), "ALIAS"],
    "admin user add": [admin("addUser"), "ALIAS [USER] [SECRET]"],
    "admin user ls": [admin("listUsers"), "ALIAS"],
    "admin user info": [admin("showUser"), "ALIAS USER"],
    "admin user rm": [admin("removeUser"), "ALIAS USER"],
    "admin user enable": [admin("setStatus", "Enabled"), "ALIAS USER"],
    "admin user disable": [admin("setStatus", "Disabled"), "ALIAS USER"],
    "admin policy create": [admin("createPolicy"), "ALIAS POLICY FILE"],
    "admin policy ls": [admin("listPolicies"), "ALIAS"],
    "admin policy info": [admin("showPolicy"), "ALIAS POLICY"],
    "admin policy rm": [admin("removePolicy"), "ALIAS POLICY"],
    "admin policy attach": [admin("attach", "attach"), "ALIAS POLICY...", "user="],
    "admin policy detach": [admin("attach", "detach"), "ALIAS POLICY...", "user="],
    "admin policy set": [admin("setPolicy", "set"), "ALIAS POLICY user=USER"],
    "admin policy update": [admin("setPolicy", "attach"), "ALIAS POLICY user=USER"],
    "admin policy unset": [admin("setPolicy", "detach"), "ALIAS POLICY user=USER"],
    "admin policy entities": [admin("listAttachments"), "ALIAS", "user= policy="],
    "admin accesskey create": [accounts("create"), "ALIAS [USER]", `access-key= ${ACCOUNT_FLAGS}`],
    "admin accesskey edit": [accounts("edit", ""), "ALIAS KEY", ACCOUNT_FLAGS],
    "admin accesskey ls": [accounts("list"), "ALIAS [USER]"],
    "admin accesskey info": [accounts("show"), "ALIAS KEY"],
    "admin accesskey rm": [accounts("remove"), "ALIAS KEY"],
    "admin accesskey enable": [accounts("edit", "on"), "ALIAS KEY"],
    "admin accesskey disable": [accounts("edit", "off"), "ALIAS KEY"],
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
