/** Validates stored access keys, and defines the associated data with which their secrets are encrypted. */
import { type AccessKey, ANONYMOUS, SECRET_MIN_CHARS } from "../../core/access-key.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError } from "../../core/errors.ts";
import { grantsOf } from "../../core/grants.ts";
import { checkObjectKey } from "../metadata/object-key.ts";

const BUCKETS_MAX_COUNT = 100;
const SECRET_MAX_CHARS = 128;

export type NewKey = Omit<AccessKey, "secret">;

export function withoutSecret({
  name,
  right,
  buckets,
  grants,
  only,
  endsMs,
  isUser,
  policies,
  isDisabled,
  account,
}: NewKey): NewKey {
  const limits = { ...(grants && { grants }), ...(only && { only }), ...(endsMs !== undefined && { endsMs }) };
  const state = { ...(policies && { policies }), ...(isDisabled && { isDisabled }) };
  return { name, right, buckets, ...limits, ...(isUser && { isUser }), ...state, ...(account && { account }) };
}

/** Whether an access key's permissions also depend on its status or policy records. */
export function hasState({ policies, isDisabled }: NewKey): boolean {
  return policies !== undefined || isDisabled === true;
}

/**
 * The associated data for a stored secret, so that it can't be decrypted with other limits. `isRestricted`: the key had
 * policies or was disabled when its secret was encrypted. Both can change without that, so readers try either value.
 */
export function contextOf(key: NewKey, isRestricted = hasState(key)): string {
  const { name, right, buckets, grants, only, endsMs, isUser, account } = key;
  const limits = [grants?.map((grant) => [grant.bucket, grant.prefix, grant.right]), endsMs];
  const hasLimits = grants !== undefined || endsMs !== undefined;
  const context = JSON.stringify([name, right, buckets, ...(hasLimits ? limits : []), ...(only ? [only] : [])]);
  if (account) return context + JSON.stringify([account.parent, account.parentId, account.policy]);
  const restriction = isRestricted ? " restricted" : "";
  return context + (isUser ? " user" : restriction);
}

/**
 * The associated data with which an access key's secret is encrypted in a backup. It includes the key's policies and
 * whether it is disabled, so that the secret fails to decrypt if somebody edits the backup to widen its permissions.
 */
export function contextInBackup(key: NewKey): string {
  return contextOf(key) + (hasState(key) ? JSON.stringify([key.policies, key.isDisabled]) : "");
}

/** A bearer token must fit into the header of a request. */
export function checkSecret(secret: string, { isUser }: NewKey): void {
  const isPrintable = (isUser ? /^\P{Cc}+$/u : /^[!-~]+$/).test(secret);
  if (isPrintable && secret.length >= SECRET_MIN_CHARS && secret.length <= SECRET_MAX_CHARS) return;
  const what = isUser ? "characters" : "ASCII characters, without spaces";
  throw new CaskError("BAD_REQUEST", `the secret needs ${SECRET_MIN_CHARS} to ${SECRET_MAX_CHARS} printable ${what}`);
}

/** A user may have the names that MinIO allows, except those of web identities, which begin with `web:`. */
function checkName({ name, isUser }: NewKey): void {
  const pattern = isUser ? /^(?!web:)[^\p{C}\p{Zl}\p{Zp}=,]{1,128}$/u : /^\w[\w.-]{0,63}$/;
  if (pattern.test(name) && name === name.trim() && name !== ANONYMOUS) return;
  const expected = isUser
    ? '128 printable characters without "=", ",", outer spaces or a leading "web:"'
    : "64 letters, digits, dots and dashes";
  throw new CaskError("BAD_REQUEST", `name: expected up to ${expected}, and not ${ANONYMOUS}`);
}

export function checkKey(key: NewKey, needsPermissions: boolean): void {
  checkName(key);
  const grants = grantsOf(key);
  if ((needsPermissions && grants.length === 0 && !key.only) || grants.length > BUCKETS_MAX_COUNT) {
    throw new CaskError("BAD_REQUEST", `buckets: expected 1 to ${BUCKETS_MAX_COUNT} names, or * for all`);
  }
  if (key.grants?.some(({ right }) => right === "admin")) {
    throw new CaskError("BAD_REQUEST", "admin is for whole buckets, and for keys without other permissions");
  }
  for (const { bucket, prefix } of grants) {
    if (bucket !== null) checkBucket(bucket);
    if (prefix !== "") checkObjectKey(prefix);
  }
}
