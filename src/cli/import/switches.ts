import type { DestinationClient } from "./destination.ts";

/** Finds out which buckets are *switched*: a client has changed them in cask, so the source has no say any more. */
export class Switches {
  private readonly cask: DestinationClient;
  private readonly buckets: readonly string[];
  private readonly isDryRun: boolean;
  private ofAnyBucket: Promise<boolean> | undefined;

  /** `buckets`: all that earlier runs have brought from this source, including those that were deleted in cask. */
  constructor(cask: DestinationClient, buckets: readonly string[], isDryRun: boolean) {
    this.cask = cask;
    this.buckets = buckets;
    this.isDryRun = isDryRun;
  }

  /** For buckets that have started afresh. A dry run leaves their former claims in cask. */
  without(buckets: ReadonlySet<string>): Switches {
    const others = this.buckets.filter((bucket) => !buckets.has(bucket));
    return new Switches(this.cask, others, this.isDryRun);
  }

  /** Lists the bucket, because that alone shows whether a client has changed the tags, ACL or lock of a version. */
  async includes(bucket: string): Promise<boolean> {
    for await (const { isSwitched } of this.cask.pagesOf(bucket)) {
      if (!isSwitched) continue;
      await this.note(bucket);
      return true;
    }
    return false;
  }

  /** Lets cask remember a switch that this run has seen. */
  async note(bucket: string): Promise<void> {
    if (!this.isDryRun) await this.cask.ask({ action: "noteSwitch", bucket });
  }

  /** Users and policies serve all buckets, so the first switch of any bucket is theirs too. */
  includesAny(): Promise<boolean> {
    this.ofAnyBucket ??= this.findAny();
    return this.ofAnyBucket;
  }

  private async findAny(): Promise<boolean> {
    for (const bucket of this.buckets) {
      if (await this.includes(bucket)) return true;
    }
    return false;
  }
}
