/** Answers `mc admin user svcacct` and `mc admin accesskey`. */

import * as v from "valibot";
import { type AccessKey, ANONYMOUS, administersAll } from "../../../core/access-key.ts";
import { CaskError, hasCode } from "../../../core/errors.ts";
import { parserOf, text } from "../../../core/json.ts";
import { parseJsonObject } from "../../../dht/peer/protocol.ts";
import { EXPIRY_MAX_MS } from "../../../model/buckets/settings.ts";
import type { StoredKey } from "../../../model/iam/iam-records.ts";
import { unmarked } from "../../../model/iam/policy/minio.ts";
import { concernsAdminAction, denialsIn, statementsIn } from "../../../model/iam/policy/statement-json.ts";
import { fromMinio } from "../../../model/iam/stored-policies.ts";
import type { S3Context } from "../../serving/context.ts";
import { ACCOUNT_KEY, parentIdOf } from "../../serving/rules/service-accounts.ts";
import { S3Error } from "../errors.ts";
import type { Commands } from "./command.ts";

/** Limits the service accounts that a user creates, so that one user can't use up the cluster's access keys. */
const SELF_MADE_MAX_COUNT = 100;
const ID_BYTES = 10;

/** MinIO's expiration for "never". */
const NEVER = "1970-01-01T00:00:00Z";

const ADMIN_ACTIONS = ["createserviceaccount", "updateserviceaccount", "removeserviceaccount", "listserviceaccounts"];

const maybeText = v.nullish(text);
const note = v.nullish(v.pipe(text, v.maxLength(256)));
const document = v.nullish(v.record(text, v.unknown()));
const explain = (field: string) => `${field}: the value is not valid`;
const newAccountIn = parserOf(
  v.object({
    targetUser: maybeText,
    accessKey: maybeText,
    secretKey: maybeText,
    policy: document,
    name: note,
    description: note,
    expiration: maybeText,
  }),
  explain,
);
const changesIn = parserOf(
  v.object({
    newSecretKey: maybeText,
    newPolicy: document,
    newStatus: v.nullish(v.picklist(["", "on", "off", "enabled", "disabled"])),
    newName: note,
    newDescription: note,
    newExpiration: maybeText,
  }),
  explain,
);

const USUAL = { isEncrypted: true, isForUsers: true } as const;

export const ACCOUNT_COMMANDS: Commands = {
  "PUT add-service-account": { ...USUAL, run: (context, _given, body, caller) => add(context, caller, body) },
  "POST update-service-account": {
    ...USUAL,
    status: 204,
    run: (context, given, body, caller) => update(context, caller, given("accessKey"), body),
  },
  "DELETE delete-service-account": {
    ...USUAL,
    status: 204,
    async run({ storedKeys }, given, _body, caller) {
      await storedKeys.remove(accountOf(await storedKeys.currentNamed(given("accessKey")), caller).name);
    },
  },
  "GET info-service-account": {
    ...USUAL,
    run: (context, given, _body, caller) => describe(context, caller, given("accessKey")),
  },
  "GET info-access-key": {
    ...USUAL,
    run: (context, given, _body, caller) => describe(context, caller, given("accessKey")),
  },
  "GET list-service-accounts": {
    ...USUAL,
    run: async ({ storedKeys }, given, _body, caller) => ({
      accounts: accountsOf(await storedKeys.current(), userFor(caller, given("user"))),
    }),
  },
  "GET list-access-keys-bulk": {
    ...USUAL,
    async run({ storedKeys }, given, _body, caller) {
      if (given("listType") === "sts-only")
        throw new CaskError("NOT_BUILT", "cask does not store temporary credentials, so it can't list them");
      const rows = await storedKeys.current();
      const all = await storedKeys.list();
      const named = given("users")
        .split(",")
        .map((name) => userFor(caller, name));
      const isAll = given("all") === "true" && administersAll(caller);
      const users = all.filter(
        ({ name, account }) => !account && name !== ANONYMOUS && (isAll || named.includes(name)),
      );
      return Object.fromEntries(
        users.map(({ name }) => [
          name,
          { serviceAccounts: given("listType") === "users-only" ? [] : accountsOf(rows, name) },
        ]),
      );
    },
  },
};

/**
 * As on MinIO, a user needs no Allow to manage their own service accounts. A Deny of any of the actions prevents all of
 * them.
 */
export async function mayManageOwnAccounts({ policies }: S3Context, key: AccessKey): Promise<boolean> {
  if (!key.isUser || key.account) return false;
  const texts = await policies.list();
  const denials = (key.policies ?? []).flatMap((name) => denialsIn(texts.get(name) ?? null));
  return !denials.some((denial) => ADMIN_ACTIONS.some((action) => concernsAdminAction(denial, action)));
}

/** Returns the user whom a request concerns, by default the caller. Only administrators may name another. */
function userFor(caller: AccessKey, named: string | null | undefined): string {
  const own = caller.account?.parent ?? caller.name;
  if (!named || named === caller.name) return own;
  if (administersAll(caller)) return named;
  throw new CaskError("FORBIDDEN", "users can manage only their own service accounts");
}

function accountOf(row: StoredKey | undefined, caller: AccessKey) {
  if (!row?.account) throw new S3Error(404, "XMinioInvalidIAMCredentials", "there is no such service account");
  userFor(caller, row.account.parent);
  return { ...row, account: row.account };
}

function accountsOf(rows: readonly StoredKey[], user: string) {
  const summaries = rows
    .filter(({ account }) => account?.parent === user)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map(summaryOf);
  return summaries.map((each) => ({ ...each, expiration: each.expiration ?? NEVER })); // mc crashes without an expiration
}

function summaryOf({ name, account, isDisabled, endsMs }: StoredKey) {
  return {
    accessKey: name,
    parentUser: account?.parent,
    accountStatus: isDisabled ? "off" : "on",
    impliedPolicy: account?.policy === undefined,
    name: account?.label,
    description: account?.description,
    expiration: endsMs && new Date(endsMs).toISOString(),
  };
}

async function describe({ storedKeys, policies }: S3Context, caller: AccessKey, name: string) {
  const rows = await storedKeys.current();
  const texts = await policies.list();
  const row = accountOf(
    rows.find((each) => each.name === name),
    caller,
  );
  const { parent, policy } = row.account;
  const attached = rows.find((each) => each.name === parent)?.policies ?? [];
  const implied = {
    Version: "2012-10-17",
    Statement: attached.flatMap((each) => statementsIn(texts.get(each) ?? null)),
  };
  return {
    ...summaryOf(row),
    policy: JSON.stringify(policy ? unmarked(policy) : implied),
    userType: "Service Account",
    userProvider: "builtin",
  };
}

async function add(context: S3Context, caller: AccessKey, body: string) {
  const { storedKeys, random, clock } = context;
  const given = newAccountIn(parseJsonObject(body));
  const parent = userFor(caller, given.targetUser);
  const parentId = await parentIdOf(storedKeys, parent);
  if (!administersAll(caller)) await makeRoom(context, parent);
  const account = {
    parent,
    parentId,
    policy: accountPolicyIn(given.policy),
    label: given.name || undefined,
    description: given.description || undefined,
  };
  const name = given.accessKey || random.hex(ID_BYTES).toUpperCase();
  const endsMs = endIn(given.expiration, clock.wallMs());
  const { secret } = await storedKeys
    .add({ name, ...ACCOUNT_KEY, account, endsMs }, given.secretKey || undefined)
    .catch((error: unknown) => {
      throw hasCode(error, "PRECONDITION_FAILED")
        ? new S3Error(400, "XMinioIAMServiceAccountNotAllowed", error.message)
        : error;
    });
  return {
    credentials: { accessKey: name, secretKey: secret, expiration: endsMs ? new Date(endsMs).toISOString() : NEVER },
  };
}

/** At the limit, an expired account is removed. If it merely did not count, a user could store any number of them. */
async function makeRoom({ storedKeys, clock }: S3Context, parent: string): Promise<void> {
  const accounts = (await storedKeys.current()).filter(({ account }) => account?.parent === parent);
  if (accounts.length < SELF_MADE_MAX_COUNT) return;
  const expired = accounts.find(({ endsMs }) => endsMs !== undefined && endsMs <= clock.wallMs());
  if (!expired)
    throw new CaskError("BAD_REQUEST", `a user can create at most ${SELF_MADE_MAX_COUNT} service accounts: remove one`);
  await storedKeys.remove(expired.name);
}

function update({ storedKeys, clock }: S3Context, caller: AccessKey, name: string, body: string): Promise<void> {
  const { newPolicy, newName, newDescription, newExpiration, newSecretKey, newStatus } = changesIn(
    parseJsonObject(body),
  );
  return storedKeys.change(async (records) => {
    const row = accountOf(records.named(name), caller);
    const disables = newStatus === "off" || newStatus === "disabled";
    const actor = administersAll(caller) ? "administrator" : "parent";
    const isStatusLocked = actor === "parent" && records.disabledBy(row.id) === "administrator";
    if (newStatus && !disables && isStatusLocked)
      throw new CaskError("FORBIDDEN", "an administrator has disabled this service account: ask one to enable it");
    const edits = {
      ...(newPolicy && { policy: accountPolicyIn(newPolicy) }),
      ...(newName && { label: newName }),
      ...(newDescription && { description: newDescription }),
    };
    const changes = {
      ...(Object.keys(edits).length > 0 && { account: edits }),
      ...(newExpiration && { endsMs: endIn(newExpiration, clock.wallMs()) }),
    };
    if (newSecretKey || Object.keys(changes).length > 0)
      await storedKeys.update(row, changes, newSecretKey || undefined);
    if (newStatus && !isStatusLocked) await records.setDisabled(row.id, disables, actor);
  });
}

/** Clients send a policy with neither a version nor statements to mean "that of the parent". */
export function accountPolicyIn(given: Record<string, unknown> | null | undefined): string | undefined {
  return Object.values(given ?? {})
    .flat()
    .some(Boolean)
    ? fromMinio(policyTextOf(given))
    : undefined;
}

function policyTextOf(document: unknown): string {
  try {
    return JSON.stringify(document);
  } catch (_stackOverflow) {
    // Unlike JSON.parse, JSON.stringify is recursive and can overflow the stack.
    throw new CaskError("BAD_REQUEST", "the policy is nested too deeply");
  }
}

function endIn(expiration: string | null | undefined, nowMs: number): number | undefined {
  const endsMs = Date.parse(expiration || NEVER);
  if (endsMs <= 0) return undefined;
  if (endsMs > nowMs && endsMs <= EXPIRY_MAX_MS) return endsMs;
  throw new CaskError("BAD_REQUEST", "expiration: expected a time in the future");
}
