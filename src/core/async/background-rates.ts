import type { Clock } from "./clock.ts";
import { RateLimit } from "./rate-limit.ts";

/** In bytes per second. */
interface RateSettings {
  readonly CASK_REPAIR_RATE: number;
  readonly CASK_SCRUB_RATE: number;
  /** Whether CASK_SCRUB_RATE or CASK_AAE_INTERVAL differs from its default. */
  readonly isScrubConfigured?: boolean;
}

/** Makes the limiters of a node's background work. Each has its own budget, and follows a reload of the settings. */
export class BackgroundRates {
  settings: RateSettings;
  private readonly clock: Clock;

  constructor(settings: RateSettings, clock: Clock) {
    this.settings = settings;
    this.clock = clock;
  }

  renew(settings: RateSettings): void {
    this.settings = settings;
  }

  newLimit(setting: "CASK_REPAIR_RATE" | "CASK_SCRUB_RATE"): RateLimit {
    return new RateLimit(() => this.settings[setting], this.clock);
  }
}
