import type { Key } from "../../../core/key.ts";
import type { HomeMap } from "./home-map.ts";

/**
 * Finds out whether all blobs that this node had when the check began are at home. Under constant uploads, every
 * comparison finds blobs whose replicas are still on their way. So it is enough that no blob is astray in all of them.
 */
export class HomeCheck {
  readonly homes: HomeMap;
  private readonly onPassed: () => void;
  /** Null until the first comparison has ended. */
  private strays: ReadonlySet<Key> | null = null;

  constructor(homes: HomeMap, onPassed: () => void) {
    this.homes = homes;
    this.onPassed = onPassed;
  }

  get hasPassed(): boolean {
    return this.strays?.size === 0;
  }

  /** `found` must be the complete result of a comparison that began after this check. */
  noteStrays(found: ReadonlySet<Key>): void {
    this.strays = this.strays?.intersection(found) ?? found;
    if (this.hasPassed) this.onPassed();
  }
}
