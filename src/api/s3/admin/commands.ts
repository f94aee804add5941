import * as v from "valibot";
import { CaskError } from "../../../core/errors.ts";
import { parserOf, text } from "../../../core/json.ts";
import { parseJsonObject } from "../../../dht/peer/protocol.ts";
import { unmarked } from "../../../model/iam/policy/minio.ts";
import { type ListedKey, NoSuchAccessKey } from "../../../model/iam/stored-keys.ts";
import { BUILT_IN, fromMinio, NoSuchPolicy } from "../../../model/iam/stored-policies.ts";
import type { S3Context } from "../../serving/context.ts";
import type { Command, Commands } from "./command.ts";
import { SERVER_COMMANDS } from "./server.ts";
import { ACCOUNT_COMMANDS } from "./service-accounts.ts";

const STATUS = v.picklist(["enabled", "disabled"]);
const explain = (field: string, why: string) => `${field || "status"}: ${why}`;
const statusIn = parserOf(STATUS, explain);
const userIn = parserOf(
  v.object({ secretKey: text, status: v.optional(STATUS), policy: v.optional(v.literal("")) }),
  (field) => `${field}: the value is missing or not supported`,
);
const attachmentIn = parserOf(
  v.object({ policies: v.pipe(v.array(text), v.nonEmpty()), user: v.optional(text, ""), group: v.optional(text) }),
  explain,
);

/** The supported routes of MinIO's admin API. Those for users and policies are idempotent. */
export const COMMANDS: Commands = {
  ...ACCOUNT_COMMANDS,
  ...SERVER_COMMANDS,
  "PUT add-user": {
    isEncrypted: true,
    run({ storedKeys }, given, body) {
      const { secretKey, status } = userIn(parseJsonObject(body));
      return storedKeys.putUser(given("accessKey"), secretKey, status === "disabled");
    },
  },
  "DELETE remove-user": { run: async ({ storedKeys }, given) => void (await storedKeys.remove(given("accessKey"))) },
  "PUT set-user-status": {
    run: ({ storedKeys }, given) =>
      storedKeys.setDisabled(given("accessKey"), statusIn(given("status")) === "disabled"),
  },
  "GET user-info": {
    async run({ storedKeys }, given) {
      const user = await storedKeys.currentNamed(given("accessKey"));
      if (user && !user.account) return userInfo(user);
      throw new NoSuchAccessKey(given("accessKey"));
    },
  },
  "GET list-users": { isEncrypted: true, run: async (context) => Object.fromEntries(await usersOf(context)) },
  "PUT add-canned-policy": { run: ({ policies }, given, body) => policies.put(given("name"), fromMinio(body)) },
  "DELETE remove-canned-policy": { run: async ({ policies }, given) => void (await policies.remove(given("name"))) },
  "GET info-canned-policy": {
    async run({ policies }, given) {
      const found = (await policies.list()).get(given("name"));
      if (found === undefined) throw new NoSuchPolicy(given("name"));
      return given("v") === "2" ? { PolicyName: given("name"), Policy: unmarked(found) } : unmarked(found);
    },
  },
  "GET list-canned-policies": {
    run: async ({ policies }) =>
      Object.fromEntries([...(await policies.list())].map(([name, each]) => [name, unmarked(each)])),
  },
  "POST idp/builtin/policy/attach": attaching("attach", "policiesAttached"),
  "POST idp/builtin/policy/detach": attaching("detach", "policiesDetached"),
  // This route serves `mc admin policy set` of older clients
  "PUT set-user-or-group-policy": {
    run(context, given) {
      if (given("isGroup") === "true") throw noGroups();
      return attach(context, given("userOrGroup"), namesIn([given("policyName")]), "only");
    },
  },
};

function attaching(how: "attach" | "detach", field: string): Command {
  const run: Command["run"] = async (context, _given, body) => {
    const { policies, user, group } = attachmentIn(parseJsonObject(body));
    if (group) throw noGroups();
    await attach(context, user, namesIn(policies), how);
    return { [field]: namesIn(policies), updatedAt: new Date(context.clock.wallMs()).toISOString() };
  };
  return { isEncrypted: true, run };
}

/**
 * `consoleAdmin` is stored, not built in, so that nodes of every version know it. No policy can allow administration.
 */
async function attach({ policies, log }: S3Context, user: string, names: string[], how: "attach" | "detach" | "only") {
  const wantsAdmin = how !== "detach" && names.includes("consoleAdmin");
  if (wantsAdmin && !(await policies.list()).has("consoleAdmin"))
    await policies.put("consoleAdmin", fromMinio(BUILT_IN.get("readwrite") as string));
  await policies.attach(user, names, how);
  if (wantsAdmin) log.warn({}, `${user} has the S3 permissions of consoleAdmin, but can't administer the cluster`);
}

function namesIn(lists: readonly string[]): string[] {
  return [...new Set(lists.join().match(/[^\s,]+/g))];
}

function userInfo({ policies, isDisabled, createdMs }: Pick<ListedKey, "policies" | "isDisabled" | "createdMs">) {
  return {
    policyName: policies?.join(),
    status: isDisabled ? "disabled" : "enabled",
    updatedAt: new Date(createdMs ?? 0).toISOString(),
  };
}

async function usersOf({ storedKeys }: S3Context) {
  return new Map(
    (await storedKeys.list())
      .filter(({ createdMs, account }) => createdMs !== null && !account)
      .map((key) => [key.name, userInfo(key)]),
  );
}

function noGroups(): CaskError {
  return new CaskError("NOT_BUILT", "cask has no groups: attach the policy to each user");
}
