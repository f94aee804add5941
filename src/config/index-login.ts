import { messageOf } from "../core/errors.ts";
import { connectionStringsOf, isPostgres } from "../model/sql-index/postgres-address.ts";

/** Yields a problem if the login to the SQL index would not be what `psql` makes of its address. */
export function* unsupportedLogin(
  address: string | undefined,
  env: Readonly<Record<string, string | undefined>>,
): Iterable<string> {
  if (address === undefined || !isPostgres(address)) return;
  try {
    connectionStringsOf(address, env);
  } catch (error) {
    yield `CASK_INDEX: ${messageOf(error)}`;
  }
}
