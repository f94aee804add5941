/** What a campaign counts. Each must happen, or it proves nothing about that case. */
export const EVENTS = [
  "pair judged",
  "serial orders differ",
  "race on one node",
  "race on cluster",
  "overlap on one node",
  "overlap on cluster",
  "overlap ended as a, then b",
  "overlap ended as b, then a",
  "race with a 503",
  "pair with a peer left behind",
  "race with an accepted exception",
  "access judged",
  "access partly refused",
  "crash during a request",
  "stall during a request",
] as const;

export type Event = (typeof EVENTS)[number];
