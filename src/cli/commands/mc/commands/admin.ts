import { formatCount } from "../../../../core/format.ts";
import { askAdmin } from "../admin-request.ts";
import type { Call } from "../call.ts";
import { completeCredentials, readText } from "../input.ts";

interface User {
  readonly status: string;
  readonly policyName?: string;
}

interface Cluster {
  readonly servers: readonly Record<"endpoint" | "state" | "version" | "uptime", string>[];
  readonly backend: Record<"onlineDisks" | "offlineDisks", number>;
}

export async function info(call: Call, alias: string): Promise<void> {
  const cluster = await askAdmin<Cluster>(call, alias, "GET info");
  const { onlineDisks, offlineDisks } = cluster.backend;
  const lines = cluster.servers.flatMap(({ endpoint, state, version, uptime }) => [
    `●  ${endpoint}`,
    `   Uptime: ${uptime ? `${uptime} seconds` : state}`,
    `   Version: ${version}`,
    "",
  ]);
  await call.print(
    { info: cluster },
    ...lines,
    `${formatCount(onlineDisks, "drive")} online, ${formatCount(offlineDisks, "drive")} offline`,
  );
}

export async function addUser(call: Call, alias: string, ...given: string[]): Promise<void> {
  const { accessKey, secretKey } = await completeCredentials(call, given);
  await askAdmin(call, alias, "PUT add-user", { accessKey }, { secretKey, status: "enabled" });
  await call.print({ accessKey, secretKey, userStatus: "enabled" }, `Added user \`${accessKey}\` successfully.`);
}

async function usersOf(call: Call, alias: string) {
  return Object.entries(await askAdmin<Record<string, User>>(call, alias, "GET list-users"));
}

export async function listUsers(call: Call, alias: string): Promise<void> {
  for (const [accessKey, { status, policyName = "" }] of await usersOf(call, alias))
    await call.print(
      { accessKey, policyName, userStatus: status },
      `${status.padEnd(10)} ${accessKey.padEnd(21)} ${policyName}`,
    );
}

export async function showUser(call: Call, alias: string, accessKey: string): Promise<void> {
  const { status, policyName = "" } = await askAdmin<User>(call, alias, "GET user-info", { accessKey });
  await call.print(
    { accessKey, policyName, userStatus: status },
    `AccessKey: ${accessKey}`,
    `Status: ${status}`,
    `PolicyName: ${policyName}`,
    "MemberOf: []",
  );
}

export async function removeUser(call: Call, alias: string, accessKey: string): Promise<void> {
  await askAdmin(call, alias, "DELETE remove-user", { accessKey });
  await call.print({ accessKey }, `Removed user \`${accessKey}\` successfully.`);
}

export async function setStatus(call: Call, status: string, alias: string, accessKey: string): Promise<void> {
  await askAdmin(call, alias, "PUT set-user-status", { accessKey, status: status.toLowerCase() });
  await call.print({ accessKey }, `${status} user \`${accessKey}\` successfully.`);
}

export async function createPolicy(call: Call, alias: string, name: string, file: string): Promise<void> {
  await askAdmin(call, alias, "PUT add-canned-policy", { name }, await readText(call, file));
  await call.print({ policy: name }, `Created policy \`${name}\` successfully.`);
}

export async function listPolicies(call: Call, alias: string): Promise<void> {
  for (const policy of Object.keys(await askAdmin<object>(call, alias, "GET list-canned-policies")))
    await call.print({ policy }, policy);
}

export async function showPolicy(call: Call, alias: string, name: string): Promise<void> {
  const policyInfo = await askAdmin<object>(call, alias, "GET info-canned-policy", { name, v: "2" });
  await call.print({ policy: name, policyInfo }, JSON.stringify(policyInfo));
}

export async function removePolicy(call: Call, alias: string, name: string): Promise<void> {
  await askAdmin(call, alias, "DELETE remove-canned-policy", { name });
  await call.print({ policy: name }, `Removed policy \`${name}\` successfully.`);
}

export async function attach(call: Call, how: string, alias: string, ...policies: string[]): Promise<void> {
  const user = call.value("user");
  if (!user) throw new Error("--user is missing");
  await askAdmin(call, alias, `POST idp/builtin/policy/${how}`, {}, { policies, user });
  const done = how === "attach" ? "Attached" : "Detached";
  const direction = how === "attach" ? "To" : "From";
  await call.print(
    { [`policies${done}`]: policies, user },
    `${done} Policies: [${policies.join(" ")}]`,
    `${direction} User: ${user}`,
  );
}

/** The syntax of mc before 2023. `set` replaces all policies of the user. */
export async function setPolicy(
  call: Call,
  how: string,
  alias: string,
  policyName: string,
  whose: string,
): Promise<void> {
  const [, user] = /^user=(.+)$/.exec(whose) ?? [];
  if (!user) throw new Error(`${whose} is not supported: expected user=USER`);
  call.flags.set("user", [user]);
  if (how !== "set") return attach(call, how, alias, ...policyName.split(","));
  await askAdmin(call, alias, "PUT set-user-or-group-policy", { policyName, userOrGroup: user, isGroup: "false" });
  await call.print({ policy: policyName, userOrGroup: user }, `Policy \`${policyName}\` is set on user \`${user}\``);
}

export async function listAttachments(call: Call, alias: string): Promise<void> {
  const isWanted = (flag: string, name: string) => name !== "" && (call.flags.get(flag)?.includes(name) ?? true);
  const userMappings = (await usersOf(call, alias))
    .map(([user, { policyName = "" }]) => ({
      user,
      policies: policyName.split(",").filter((name) => isWanted("policy", name)),
    }))
    .filter(({ user, policies }) => isWanted("user", user) && policies.length > 0);
  const lines = userMappings.flatMap(({ user, policies }) => [
    `  User: ${user}`,
    "    Policies:",
    ...policies.map((policy) => `      ${policy}`),
  ]);
  await call.print({ result: { userMappings } }, "User -> Policy Mappings:", ...lines);
}
