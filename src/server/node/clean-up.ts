import type { Uses } from "../../model/objects/services.ts";
import { CleanUpCoordinator } from "../../model/objects/standalone/clean-up/coordinator.ts";
import { Participant, type ParticipantOptions } from "../../model/objects/standalone/clean-up/participant.ts";
import { RunNumbers } from "../../model/objects/standalone/clean-up/run-numbers.ts";
import { Tombstones } from "../../model/objects/standalone/clean-up/tombstones.ts";

export type CleanUp = ReturnType<typeof buildCleanUp>;

/** The parts that delete unused standalone blobs. It must be built before the node fetches metadata from its peers. */
export function buildCleanUp(services: Omit<ParticipantOptions, "runNumbers"> & Uses<"replicator">) {
  const runNumbers = new RunNumbers(services);
  const participant = new Participant({ ...services, runNumbers });
  const coordinator = new CleanUpCoordinator({ ...services, runNumbers, participant });
  const collected = new Tombstones({ ...services, runNumbers, participant });
  return { participant, coordinator, collected };
}
