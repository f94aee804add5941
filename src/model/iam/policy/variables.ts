/** Policy variables such as `${aws:username}`. They are replaced when a policy is compiled for a principal. */
import type { AccessKey } from "../../../core/access-key.ts";

/** Returns undefined for a variable that is not supported, or whose value is unknown. */
export type Variables = (name: string) => string | undefined;

/** A lone surrogate, which no request contains. So a pattern whose variable has no value matches nothing. */
const NO_VALUE = "\ud800";

const CLAIM = /\$\{jwt:([\w.:/-]+)\}/g;

export function variablesOf({ name, account, claims }: Pick<AccessKey, "name" | "account" | "claims">): Variables {
  return (variable) => {
    if (variable === "aws:username" || variable === "aws:userid") return claims ? NO_VALUE : (account?.parent ?? name);
    const [claim] = claimsIn(`\${${variable}}`);
    if (claim === undefined || (claims && !Object.hasOwn(claims, claim))) return undefined;
    return claims?.[claim] || NO_VALUE;
  };
}

/** The names of the JWT claims that a policy refers to. */
export function claimsIn(policy: string): string[] {
  return [...policy.matchAll(CLAIM)].map(([, claim]) => claim as string);
}
