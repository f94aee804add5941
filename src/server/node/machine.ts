import type { StartCommands } from "../../api/schemas/status.ts";
import type { DhtMachine } from "../../dht/node/machine.ts";
import type { MachineAddress } from "./machine-address.ts";

/** What the command that has started a node knows about its machine. */
export interface Machine extends DhtMachine {
  /** The address that the machine's nodes share, if `cask server` runs several drives. */
  readonly address?: MachineAddress | undefined;
  /** The MinIO volume that the node has taken over. */
  readonly minioVolume?: string | undefined;
  /** How to start the other nodes again, if `cask start` has started this one. */
  readonly startCommands?: StartCommands | undefined;
}
