import type { Access } from "../../api/access/access.ts";
import { READING_BLOBS } from "../../api/access/route-questions.ts";
import type { BlobRules } from "../../api/serving/blob-context.ts";
import { CaskError } from "../../core/errors.ts";
import { mayBeAcceptedLoss } from "../../dht/replica/blob-fates.ts";
import type { LostBlobs } from "../../model/objects/standalone/lost-blobs.ts";
import type { NodeParts } from "./parts.ts";

interface Deciders extends Pick<NodeParts, "replicas" | "objectLayer" | "cleanUp"> {
  readonly lostBlobs: Pick<LostBlobs, "noteWitnessed">;
  readonly guards: { readonly access: Access };
}

/** What master keys, bans, clean-ups and access keys mean for the routes of blobs. */
export function blobRulesOf({ replicas, objectLayer, cleanUp, lostBlobs, guards }: Deciders): BlobRules {
  const { keySelector, bans } = objectLayer.objects;
  return {
    assertUploadAllowed(isRestored) {
      // A restored blob was plaintext before the loss too, so only an explicit CASK_ENCRYPT_ALL keeps it out.
      if (!(isRestored ? keySelector.clusterEncryptsAll : keySelector.refusesBlobs)) return;
      throw new CaskError(
        "BAD_REQUEST",
        "this cluster has a master key, but a blob stored by hash can't be encrypted. Store it in a bucket, " +
          "or allow blobs as plaintext with CASK_ENCRYPT_ALL=false on all nodes",
      );
    },
    async noteStored(key) {
      if (mayBeAcceptedLoss(replicas.fates, key)) await lostBlobs.noteWitnessed([key]);
    },
    mayBeBanned: (key) => bans.mayHave(key),
    assertNotBanned: (key) => bans.assertAllowed(key),
    noteRead: (key) => cleanUp.blobReads.note(key),
    isPublic: (req) => guards.access.mayEverybody(req, READING_BLOBS),
  };
}
