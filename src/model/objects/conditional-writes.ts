import { WAIT_MAX_MS } from "../../core/async/request-limit.ts";
import { CaskError, hasCode, ignoring } from "../../core/errors.ts";
import { proposeByPlainEtag } from "../encryption/conditions.ts";
import { hasCustomerKey } from "../encryption/hashes.ts";
import { etagOf, type ObjectVersion } from "../metadata/object-version.ts";
import type { ConditionalChange } from "../metadata/protocol/replication-protocol.ts";
import type { Lookup } from "./lookup.ts";
import type { Uses } from "./services.ts";

/** What a write requires of the current version: `absent`, `present`, an ETag, or a precondition. */
export type Expected = string | Precondition;

/** A condition that several versions can meet, such as a list of ETags or a date. */
export interface Precondition {
  /** The ETag of the version that met it when the request began, or `absent`. */
  readonly observed: string;
  /** Evaluates it again if another write has replaced that version. Null: the object does not exist. */
  readonly isMet: (current: ObjectVersion | null) => boolean;
  /** Set if any other ETag meets it. The decider can evaluate that itself, so a busy object needs no retries. */
  readonly excludedEtags?: readonly string[] | undefined;
}

export interface ConditionalWrite extends Omit<ConditionalChange, "from" | "expected" | "excludedEtags"> {
  readonly expected: Expected;
}

export interface WriteOutcome {
  /** How many nodes have the metadata. */
  readonly copies: number;
  /** False if the write replaced a current version. */
  readonly isNew: boolean;
}

interface Dependencies extends Uses<"metastore" | "replicator" | "keyring" | "clock"> {
  readonly lookup: Lookup;
}

export function expectsAbsent(expected: Expected): boolean {
  return (typeof expected === "string" ? expected : expected.observed) === "absent";
}

/**
 * Returns the ETag of the current version, or `absent`. Rejects with PRECONDITION_FAILED unless it meets the condition.
 */
export async function observe(
  { lookup, keyring }: Pick<Dependencies, "lookup" | "keyring">,
  { bucket, name }: Pick<ObjectVersion, "bucket" | "name">,
  isMet: Precondition["isMet"],
): Promise<string> {
  const object = (await lookup.find(bucket, name).catch(ignoring("NOT_FOUND"))) ?? null;
  if (object && !hasCustomerKey(object)) keyring.keyOf(object); // throws without the key, because the ETag is unknown
  if (isMet(object)) return object === null ? "absent" : etagOf(object);
  throw new CaskError("PRECONDITION_FAILED", "nothing was changed, because the object does not meet the preconditions");
}

/**
 * Makes a conditional write. The decider refuses it if another write has replaced the observed version, although the
 * new version may meet the precondition too. So the write is proposed again, and PRECONDITION_FAILED always means that
 * a current version did not meet the client's condition.
 */
export async function proposeWrite(dependencies: Dependencies, write: ConditionalWrite): Promise<WriteOutcome> {
  const { clock } = dependencies;
  const { expected } = write;
  if (typeof expected === "string") return proposeOnce(dependencies, { ...write, expected });

  const { isMet, excludedEtags } = expected;
  const deadlineMs = clock.nowMs() + WAIT_MAX_MS;
  let { observed } = expected;
  while (clock.nowMs() < deadlineMs) {
    // A write that expects no object must not replace one, or `isNew` would be wrong.
    const alternative = excludedEtags && observed !== "absent" ? { excludedEtags } : {};
    try {
      return await proposeOnce(dependencies, { ...write, expected: observed, ...alternative });
    } catch (error) {
      if (!hasCode(error, "PRECONDITION_FAILED")) throw error;
    }
    observed = await observe(dependencies, write, isMet);
  }
  throw new CaskError("DONT_KNOW", "nothing was changed, because the object keeps being replaced: try again");
}

async function proposeOnce(dependencies: Dependencies, change: Omit<ConditionalChange, "from">): Promise<WriteOutcome> {
  const copies = await proposeByPlainEtag(dependencies, change);
  return { copies, isNew: change.expected === "absent" };
}
