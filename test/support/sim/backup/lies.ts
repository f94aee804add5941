import type { Target } from "../../../../src/cli/backup/targets/target.ts";
import { onceFor, UnreliableTarget } from "../../backup/unreliable-target.ts";
import type { Site } from "./site.ts";

export const INDEX_FOLDERS = ["snapshots/", "changes/", "blobs/"];

export const LIES = ["lagging listings", "empty listing", "false 404"] as const;

export type Lie = (typeof LIES)[number];

/** Decides when the target lies to the backup processes. The judge itself reads the honest target. */
export class Lies {
  readonly target: UnreliableTarget;
  private readonly site: Site;

  constructor(site: Site, honest: Target) {
    this.site = site;
    this.target = new UnreliableTarget(honest);
  }

  /** `folder` is where a listing is empty, or a read fails. */
  begin(lie: Lie, folder = this.site.pick(INDEX_FOLDERS)): void {
    const { site, target } = this;
    site.note(lie, lie === "lagging listings" ? "" : folder);
    if (lie === "false 404") {
      // Only one read fails, because a target that seems to have no files at all is easy to distrust.
      target.isUnfound = (path) => {
        if (path.startsWith(folder)) target.isUnfound = () => false;
        return path.startsWith(folder);
      };
    }
    if (lie === "empty listing") target.isUnlisted = onceFor(folder);
    if (lie !== "lagging listings") return;
    // Contents are listed at once. Otherwise, they would merely be sent twice, which the judge counts as waste.
    const lagging = site.pick([["snapshots/"], [...INDEX_FOLDERS, "locks/"]]);
    const unlisted = new Set<string>();
    target.onStored = (path) => {
      if (lagging.some((each) => path.startsWith(each))) unlisted.add(path);
    };
    target.isUnlisted = (path) => unlisted.has(path);
  }

  end(): void {
    this.target.isUnfound = () => false;
    this.target.isUnlisted = () => false;
    this.target.onStored = () => undefined;
  }
}
