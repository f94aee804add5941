import type { Uses } from "../../model/objects/services.ts";
import { BlobReads, type BlobReadsOptions } from "../../model/objects/standalone/clean-up/blob-reads.ts";
import { CleanUpCoordinator } from "../../model/objects/standalone/clean-up/coordinator.ts";
import { Participant, type ParticipantOptions } from "../../model/objects/standalone/clean-up/participant.ts";
import { Tombstones } from "../../model/objects/standalone/clean-up/tombstones.ts";

export type CleanUp = ReturnType<typeof buildCleanUp>;

/** The parts that delete unused standalone blobs, and save those that are used. */
export function buildCleanUp(services: ParticipantOptions & Omit<BlobReadsOptions, "participant"> & Uses<"random">) {
  const participant = new Participant(services);
  return {
    participant,
    coordinator: new CleanUpCoordinator({ ...services, participant }),
    blobReads: new BlobReads({ ...services, participant }),
    tombstones: new Tombstones(services),
  };
}
