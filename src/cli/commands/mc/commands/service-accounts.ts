import { withIamFieldNames } from "../../../../model/iam/policy/field-names.ts";
import { statementsIn } from "../../../../model/iam/policy/statement-json.ts";
import { askAdmin } from "../admin-request.ts";
import type { Call } from "../call.ts";
import { dateOf, durationMsOf, readText } from "../input.ts";

type Account = Partial<
  Record<
    "accessKey" | "secretKey" | "parentUser" | "accountStatus" | "name" | "description" | "expiration" | "policy",
    string
  >
> & { readonly impliedPolicy?: boolean };

async function fieldsIn(call: Call) {
  const file = call.value("policy");
  const durationMs = durationMsOf(call, "expiry-duration");
  const policy = file ? withIamFieldNames(JSON.parse(await readText(call, file))) : undefined;
  // The server takes an empty policy for all permissions of the user.
  if (file && statementsIn(JSON.stringify(policy ?? {})).length === 0)
    throw new Error(`the policy in ${file} has no statements`);
  return {
    secretKey: call.value("secret-key"),
    policy,
    name: call.value("name"),
    description: call.value("description"),
    expiration: durationMs === undefined ? dateOf(call, "expiry") : new Date(call.io.clock.wallMs() + durationMs),
  };
}

function expiryOf({ expiration = "" }: Account): string {
  return Date.parse(expiration) > 0 ? expiration : "no-expiry";
}

export async function create(call: Call, alias: string, targetUser?: string): Promise<void> {
  const given = { targetUser, accessKey: call.value("access-key"), ...(await fieldsIn(call)) };
  const { credentials: made } = await askAdmin<{ credentials: Account }>(
    call,
    alias,
    "PUT add-service-account",
    {},
    given,
  );
  await call.print(
    made,
    `Access Key: ${made.accessKey}`,
    `Secret Key: ${made.secretKey}`,
    `Expiration: ${expiryOf(made)}`,
  );
}

export async function edit(call: Call, newStatus: string, alias: string, accessKey: string): Promise<void> {
  const { secretKey, policy, name, description, expiration } = await fieldsIn(call);
  const changes = {
    newStatus,
    newSecretKey: secretKey,
    newPolicy: policy,
    newName: name,
    newDescription: description,
    newExpiration: expiration,
  };
  await askAdmin(call, alias, "POST update-service-account", { accessKey }, changes);
  await call.print({ accessKey }, `Edited service account \`${accessKey}\` successfully.`);
}

export async function list(call: Call, alias: string, user = ""): Promise<void> {
  const { accounts } = await askAdmin<{ accounts?: Account[] }>(call, alias, "GET list-service-accounts", { user });
  for (const each of accounts ?? []) await call.print(each, `${each.accessKey?.padEnd(20)} | ${expiryOf(each)}`);
}

export async function show(call: Call, alias: string, accessKey: string): Promise<void> {
  const account = await askAdmin<Account>(call, alias, "GET info-service-account", { accessKey });
  await call.print(
    { accessKey, ...account, policy: JSON.parse(account.policy || "null") },
    `AccessKey: ${accessKey}`,
    `ParentUser: ${account.parentUser}`,
    `Status: ${account.accountStatus}`,
    `Name: ${account.name ?? ""}`,
    `Description: ${account.description ?? ""}`,
    `Policy: ${account.impliedPolicy ? "implied" : "embedded"}`,
    `Expiration: ${expiryOf(account)}`,
  );
}

export async function remove(call: Call, alias: string, accessKey: string): Promise<void> {
  await askAdmin(call, alias, "DELETE delete-service-account", { accessKey });
  await call.print({ accessKey }, `Removed service account \`${accessKey}\` successfully.`);
}
