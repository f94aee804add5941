import type { BackgroundRates } from "../../core/async/background-rates.ts";
import type { CaskError } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";
import type { MembershipChange } from "../cluster/membership.ts";
import type { RepairCounters } from "../repair/anti-entropy.ts";
import type { DhtMachine } from "./machine.ts";
import type { DhtSettings } from "./settings.ts";
import type { UpperLayer } from "./upper-layer.ts";
import type { DhtWiring } from "./wiring.ts";

/** What the metrics count. */
export interface DhtCounters extends RepairCounters {
  quarantined(): void;
  memberChanged(change: MembershipChange): void;
}

export interface DhtDependencies extends Services {
  readonly config: DhtSettings;
  readonly machine: DhtMachine;
  /** The certificates (PEM) that other nodes may have, or undefined for those that the system trusts. */
  readonly authorities: string[] | undefined;
  readonly rates: BackgroundRates;
  readonly counters: DhtCounters;
  readonly random: Random;
  /** The node must not continue, because another one has its UUID. */
  readonly onFatal: (error: CaskError) => void;
}

/** What each step of `buildDht` gets. */
export interface Building extends DhtDependencies {
  readonly upper: UpperLayer;
  readonly wiring: DhtWiring;
}
