import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import type { ReplicaStatus } from "../peer/peer.ts";

/** The answer is "unknown", and proves that the blob exists or existed (decision 021). */
export class LostReplica extends CaskError {
  constructor(uuid: string, key: Key, how: "only in quarantine" | "missing on the disk") {
    super(
      "DONT_KNOW",
      how === "only in quarantine" ? `node ${uuid} has ${key} ${how}` : `${key} is ${how} of node ${uuid}`,
    );
  }
}

/** `wasHere`: according to the inventory. */
export function statusOfError(error: unknown, wasHere: boolean): ReplicaStatus {
  return {
    state: "unknown",
    reason: messageOf(error),
    // Among these errors, only DONT_KNOW means that there is no replica.
    ...(hasCode(error, "DONT_KNOW") ? { lacking: true } : {}),
    ...(wasHere || error instanceof LostReplica ? { wasStored: true } : {}),
  };
}
