import * as v from "valibot";
import { type Collection, locationOf } from "./collection.ts";
import { questionAbout } from "./protocol/metadata-protocol.ts";
import type { Listing } from "./store/lists.ts";

/** Returns the option `viaPeer` for a read of one record. `resultOf` gets the peer's value, or null if it is absent. */
export function recordQuestion<Value, Result>(
  kind: Collection<Value>,
  key: string,
  resultOf: (value: Value | null) => Result,
) {
  return {
    question: questionAbout(locationOf(kind, key)),
    resultOf: ({ files: [row] }: Listing) => resultOf(row ? v.parse(kind.schema, row.details.metadata) : null),
  };
}
