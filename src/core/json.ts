/** What the schemas of all JSON messages share. */
import * as v from "valibot";
import { CaskError } from "./errors.ts";

type Frozen<T> = T extends object ? { readonly [Name in keyof T]: Frozen<T[Name]> } : T;
export type Parsed<Schema extends v.GenericSchema> = Frozen<v.InferOutput<Schema>>;

export const text = v.string();
export const integer = v.pipe(v.number(), v.safeInteger());

/** Everything but `true` counts as false. */
export const isTrue = v.fallback(v.boolean(), false);

export function count(min = 0, max = Number.MAX_SAFE_INTEGER) {
  return v.pipe(v.number(), v.integer(), v.minValue(min), v.maxValue(max));
}

export function listOf<Item extends v.GenericSchema>(item: Item, maxCount: number) {
  return v.pipe(v.array(item), v.maxLength(maxCount));
}

/** Unlike `v.record`, it keeps keys such as "constructor", which may name a node or a tag. */
export function mapOf<Value>(value: v.GenericSchema<Value>, maxCount = Number.POSITIVE_INFINITY) {
  return v.custom<Readonly<Record<string, Value>>>((given) => {
    if (typeof given !== "object" || given === null || Array.isArray(given)) return false;
    const values = Object.values(given);
    return values.length <= maxCount && values.every((each) => v.is(value, each));
  });
}

/** Returns a function that throws BAD_REQUEST for other JSON. `explain` gets the first wrong field, or "". */
export function parserOf<Schema extends v.GenericSchema>(
  schema: Schema,
  explain: (field: string, why: string) => string,
) {
  return (given: unknown): v.InferOutput<Schema> => {
    const result = v.safeParse(schema, given, { abortEarly: true });
    if (result.success) return result.output;
    const [{ path, message }] = result.issues;
    throw new CaskError("BAD_REQUEST", explain(String(path?.[0].key ?? "").slice(0, 100), message.slice(0, 200)));
  };
}

/** The compiler demands a schema for each field of `T`. Other fields are refused. */
export function fields<T>(entries: Record<keyof T, v.GenericSchema>): v.GenericSchema<unknown, T> {
  return v.strictObject(entries as v.ObjectEntries) as v.GenericSchema as v.GenericSchema<unknown, T>;
}
