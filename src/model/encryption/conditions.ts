import { WAIT_MAX_MS } from "../../core/async/request-limit.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { etagOf } from "../metadata/object-version.ts";
import type { ConditionalChange } from "../metadata/protocol/replication-protocol.ts";
import type { MetadataServices } from "../metadata/replication/replicator.ts";
import { hasCustomerKey } from "./hashes.ts";
import type { Keyring } from "./keyring.ts";

interface Parts extends Pick<MetadataServices, "replicator" | "metastore"> {
  readonly keyring: Keyring;
}

/**
 * Like `Replicator.propose`. A client knows the ETag of the plaintext, and the decider that of the ciphertext, which
 * differs for each upload of equal bytes. So a refusal is final only if the current object explains it.
 */
export async function proposeByPlainEtag(
  { replicator, metastore, keyring, clock }: Parts & Pick<MetadataServices, "clock">,
  change: Omit<ConditionalChange, "from">,
): Promise<number> {
  const { bucket, name, expected: asked } = change;
  if (asked === "absent" || asked === "present") return replicator.propose(change);
  const inRow = () => {
    const object = metastore.find(bucket, name);
    if (!object?.details.encryption || hasCustomerKey(object)) return asked;
    keyring.keyOf(object); // throws without the encryption key, because the ETag is unknown
    return etagOf(keyring.reveal(object)) === asked ? etagOf(object) : asked;
  };
  let expected = inRow();
  const deadlineMs = clock.nowMs() + WAIT_MAX_MS;
  while (clock.nowMs() < deadlineMs) {
    try {
      return await replicator.propose({ ...change, expected });
    } catch (error) {
      const mayBeEncrypted = () => !keyring.isEmpty || metastore.table.keyUses().size > 0;
      if (!hasCode(error, "PRECONDITION_FAILED") || !mayBeEncrypted()) throw error;
      const refused = expected;
      expected = await replicator.read(inRow, { what: "the object", scope: { bucket, name, hasHistory: () => true } });
      if (expected === refused) {
        throw new CaskError(
          "PRECONDITION_FAILED",
          `nothing was changed, because the key has no object with the ETag "${asked}"`,
        );
      }
    }
  }
  throw new CaskError("DONT_KNOW", "nothing was changed, because the object keeps being replaced: try again");
}
