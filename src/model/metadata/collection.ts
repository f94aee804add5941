/** Declares kinds of records. `store/records.ts` reads and writes them. */
import * as v from "valibot";
import { CaskError } from "../../core/errors.ts";
import { SYSTEM_BUCKET } from "./object-version.ts";

/**
 * The result of reading a record. `unfetched`: this node lacks it, but is still copying the metadata from its peers.
 * `timesMs`: the clock readings when it was written. Empty for a record of release 0.1.
 */
export type Reading<T> =
  | { readonly state: "present"; readonly value: T; readonly timesMs: readonly number[] }
  | { readonly state: "absent" }
  | { readonly state: "unknown"; readonly reason: "corrupt" | "unfetched" };

/** One kind of record. The name of a record is the prefix followed by its key. */
export interface Collection<T> {
  readonly prefix: string;
  readonly schema: v.GenericSchema<unknown, T>;
}

/** `fields` has a schema for each field: a string, or `json(…)`. */
export function collection<Fields extends v.ObjectEntries>(prefix: string, fields: Fields) {
  return { prefix, schema: v.object(fields) };
}

/** The schema of a field that holds JSON. It keeps unknown properties, which a later release may have added. */
export function json<T>(shape: v.GenericSchema) {
  const isValid = (value: unknown) => v.is(shape, value);
  return v.pipe(v.string(), v.parseJson(), v.custom<T>(isValid));
}

export function isCorrupt(record: Reading<unknown>): boolean {
  return record.state === "unknown" && record.reason === "corrupt";
}

/** The address of a record in requests to other nodes. */
export function locationOf({ prefix }: Collection<unknown>, key: string) {
  return { bucket: SYSTEM_BUCKET, name: prefix + key };
}

export function corruptRecord(name: string): CaskError {
  const advice = "a cluster repairs it from another node; on a single node, set it again";
  return new CaskError("DONT_KNOW", `the record ${name} is damaged on disk: ${advice}`);
}
