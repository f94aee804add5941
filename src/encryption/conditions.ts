import { CaskError, hasCode } from "../core/errors.ts";
import { etagOf, exactly, type FileVersion } from "../metadata/object-version.ts";
import type { Agreement } from "../metadata/replication/replicator.ts";
import type { Directory } from "../metadata/store/metadata-store.ts";
import type { ConditionalChange } from "../peer/replication-protocol.ts";
import { hasClientKey, needsKey } from "./hashes.ts";
import type { Keyring } from "./keyring.ts";

const ATTEMPTS_MAX_COUNT = 8;

interface Parts {
  readonly agreement: Pick<Agreement, "propose" | "read">;
  readonly directory: Directory;
  readonly keyring: Keyring;
}

/**
 * Whether `cask encrypt` has replaced a version whose tags or ACL were just changed. The decider may have examined it
 * before that change, so this waits for the decider. Proposing a version in place of itself changes nothing.
 */
export async function wasRewritten({ agreement, directory, keyring }: Parts, file: FileVersion): Promise<boolean> {
  const [{ id, bucket, name, details }, [newest]] = [file, keyring.ids];
  if (!newest || !needsKey(file, newest)) return false;
  try {
    await agreement.propose({ bucket, name, id, expected: exactly(file) });
    return false;
  } catch (error) {
    if (!hasCode(error, "PRECONDITION_FAILED")) throw error;
  }
  const names = { bucket, name, hasHistory: () => true };
  const current = await agreement.read(() => directory.find(bucket, name), { what: "the file", names });
  return current?.details.copyOf === (details.copyOf ?? id);
}

/**
 * Like `Agreement.propose`. A client knows the ETag of the plaintext, and the decider that of the ciphertext, which
 * differs for each upload of equal bytes. So a refusal is final only if the current file explains it.
 */
export async function proposeByPlainEtag(
  { agreement, directory, keyring }: Parts,
  change: Omit<ConditionalChange, "from">,
): Promise<number> {
  const { bucket, name, expected: asked } = change;
  if (asked === "absent" || asked === "present") return agreement.propose(change);
  const inRow = () => {
    const file = directory.find(bucket, name);
    if (!file?.details.encryption || hasClientKey(file)) return asked;
    keyring.keyOf(file); // without the key, the answer is unknown
    return etagOf(keyring.reveal(file)) === asked ? etagOf(file) : asked;
  };
  let expected = inRow();
  for (let attempt = 0; attempt < ATTEMPTS_MAX_COUNT; attempt++) {
    try {
      return await agreement.propose({ ...change, expected });
    } catch (error) {
      const mayBeEncrypted = () => !keyring.isEmpty || directory.table.keyUses().size > 0;
      if (!hasCode(error, "PRECONDITION_FAILED") || !mayBeEncrypted()) throw error;
      const refused = expected;
      expected = await agreement.read(inRow, { what: "the file", names: { bucket, name, hasHistory: () => true } });
      if (expected === refused) {
        throw new CaskError(
          "PRECONDITION_FAILED",
          `nothing was changed, because the name has no file with the ETag "${asked}"`,
        );
      }
    }
  }
  throw new CaskError("DONT_KNOW", "nothing was changed, because the file is replaced all the time: try again");
}
