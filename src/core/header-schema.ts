import { validateHeaderName, validateHeaderValue } from "node:http";
import * as v from "valibot";
import { CaskError, messageOf } from "./errors.ts";
import { mapOf, text } from "./json.ts";

/** The schema of stored HTTP headers. An invalid one would make every response that has it fail. */
export const headers = v.pipe(mapOf(text), v.check(areHeaders));

/** Throws BAD_REQUEST with the name of the wrong header. */
function areHeaders(given: Readonly<Record<string, string>>): boolean {
  try {
    for (const [name, value] of Object.entries(given)) {
      validateHeaderName(name);
      validateHeaderValue(name, value);
    }
    return true;
  } catch (error) {
    throw new CaskError("BAD_REQUEST", messageOf(error), error);
  }
}
