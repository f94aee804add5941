import { messageOf } from "../../../../core/errors.ts";
import { type Alias, checkUrl, isAliasName, readAliases, storeAlias } from "../aliases.ts";
import { type Call, unless } from "../call.ts";
import { completeCredentials } from "../input.ts";
import { ObsoleteFormError } from "../obsolete.ts";
import { clientOf } from "../remote.ts";

/** Fails until the server accepts the key, so scripts repeat it to wait. With `--api`, mc needs no server. */
export async function set(call: Call, given: string, url: string, ...rest: string[]): Promise<void> {
  const name = given.replace(/\/$/, "");
  if (!isAliasName(name)) throw new Error(`\`${name}\` is not a valid name for an alias`);
  if (!/^s3v[24]$/i.test(call.value("api") || rest[2] || "S3v4")) throw new Error("--api: expected S3v4 or S3v2");
  let alias: Alias = { url: url.replace(/\/+$/, ""), ...(await completeCredentials(call, rest)) };
  checkUrl(name, alias);
  try {
    await (await clientOf(call, alias)).listBuckets({}).catch(unless("AccessDenied"));
  } catch (error) {
    if (!call.value("api") || error instanceof ObsoleteFormError) return call.fail(error, url);
    call.warn(`cannot use ${url} yet: ${messageOf(error)}`);
    if (call.obsoleteForm) alias = { ...alias, isObsolete: true };
  }
  await storeAlias(call, name, alias);
  await call.print({ alias: name, URL: alias.url, accessKey: alias.accessKey }, `Added \`${name}\` successfully.`);
}

export async function list(call: Call, name?: string): Promise<void> {
  const all = [...(await readAliases(call))].filter(([alias]) => alias === (name ?? alias));
  if (all.length === 0) throw new Error(`No such alias \`${name}\` found.`);
  for (const [alias, { url, accessKey }] of all)
    await call.print({ alias, URL: url, accessKey }, alias, `  URL       : ${url}`, `  AccessKey : ${accessKey}`);
}

export async function remove(call: Call, alias: string): Promise<void> {
  if (!isAliasName(alias) || !(await readAliases(call)).has(alias))
    throw new Error(`No such alias \`${alias}\` found.`);
  await storeAlias(call, alias);
  await call.print({ alias }, `Removed \`${alias}\` successfully.`);
}
