import type { Config } from "../../config/config.ts";
import type { BackgroundRates } from "../../core/async/background-rates.ts";
import type { Clock } from "../../core/async/clock.ts";
import type { CaskError } from "../../core/errors.ts";
import type { Logger, LogRing } from "../../core/log.ts";
import type { Random } from "../../core/random.ts";
import type { Machine } from "./machine.ts";
import type { Wiring } from "./wiring.ts";

export interface NodeDependencies {
  readonly config: Config;
  readonly log: Logger;
  readonly logRing: LogRing;
  /** The node must not continue: another one has the same UUID or the same prefix on S3, or its folder is gone. */
  readonly onFatal: (error: CaskError) => void;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly machine?: Machine;
  readonly rates?: BackgroundRates;
  readonly wiring?: Wiring;
}
