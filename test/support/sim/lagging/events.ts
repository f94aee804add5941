import { TOPICS } from "./topics.ts";

const USES = [...new Set(TOPICS.flatMap(({ uses }) => uses))];

/** What must happen in a campaign. Otherwise it proves nothing about that case. */
export const EVENTS = [
  "read compared",
  "write compared",
  "read got 503",
  "write got 503",
  "dependent request compared",
  "dependent request got 503",
  "slow peer left behind",
  "request to a node that lacks the change",
  "request during a backlog",
  "download during a batch delete",
  ...USES.map(({ name }) => `${name} succeeded` as const),
] as const;

export type Event = (typeof EVENTS)[number];
