/** What must happen in a campaign, so that no check passes for lack of a case. */
export const EVENTS = [
  "acknowledged with too few replicas",
  "acknowledged on one machine",
  "stop allowed",
  "stop allowed while replicas were missing",
  "stop refused while it would lose data",
  "called fully replicated",
  "not called fully replicated while replicas were missing",
  "wait returned",
  "wait returned under uploads beside a slow machine",
  "slow node named",
  "machine stopped",
  "uploaded without the stopped machine",
  "stop refused during a backlog",
  "no warning while garbage was partly collected",
  "returned with collected data",
  "collected object revived",
  "bucket emptied",
  "bucket partly expired",
  "segments truncated",
  "segments zeroed",
  "segments deleted",
  "wholesale damage repaired without a question",
  "drive wiped after wholesale damage",
] as const;

export type Event = (typeof EVENTS)[number];
