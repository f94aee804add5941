/**
 * MinIO reads a policy with Go's encoding/json, whose `Unmarshal` matches the fields of a struct in any case. cask
 * stores such a policy in IAM's spelling, which all other code expects.
 */

import { CaskError } from "../../../core/errors.ts";

const OF_POLICY = ["Version", "Id", "ID", "Statement"];
const OF_STATEMENT = ["Sid", "Effect", "Principal", "Action", "NotAction", "Resource", "NotResource", "Condition"];

/** Leaves whatever is no policy for the parser to refuse. Throws BAD_REQUEST if two spellings name the same field. */
export function withIamFieldNames(document: unknown): unknown {
  if (!isObject(document)) return document;
  const policy = respelled(document, OF_POLICY);
  const respell = (statement: unknown) => (isObject(statement) ? respelled(statement, OF_STATEMENT) : statement);
  const statements = policy["Statement"];
  return { ...policy, Statement: Array.isArray(statements) ? statements.map(respell) : respell(statements) };
}

function respelled(fields: object, names: readonly string[]): Record<string, unknown> {
  const result = new Map<string, unknown>();
  for (const [given, value] of Object.entries(fields)) {
    const known = names.includes(given) ? given : names.find((each) => each.toLowerCase() === given.toLowerCase());
    const name = known ?? given;
    if (result.has(name)) throw new CaskError("BAD_REQUEST", `an object of the policy has the field ${name} twice`);
    result.set(name, value);
  }
  return Object.fromEntries(result);
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
