/** What must happen in the seeds of a campaign. Otherwise the judge proves nothing about it. */
export const EVENTS = [
  "known answer",
  "known answer after a wrong clock",
  "uncertain answer",
  "answer before kept_since",
  "rollback changed a file",
  "rollback spared a file",
  "undo changed a file",
  "default retention",
  "locked version kept",
  "lock refused a deletion",
  "version destroyed",
  "ended version kept",
  "ended version removed",
  "file expired",
  "refused while clocks disagree",
  "listed without a quorum",
  "node stopped",
  "clock ahead",
  "clock behind",
  "new disk",
  "old copy",
  "old copy among nodes that are behind",
  "purge",
  "purge in the future",
  "keep of a bucket",
  "keep of a node",
  "version restored",
  "all disks lost",
] as const;

export type Event = (typeof EVENTS)[number];

export class Events {
  readonly counts = new Map<Event, number>();

  note(event: Event, count = 1): void {
    this.counts.set(event, (this.counts.get(event) ?? 0) + count);
  }

  add(other: Events): void {
    for (const [event, count] of other.counts) this.note(event, count);
  }
}
