/** memberlist's formulas. `n` counts all members, including this node and dead ones. */

const MS_PER_UNIT = 1_000;
/** Up to this many members push/pulls run at the configured interval. */
const PUSH_PULL_SCALE_FROM = 32;

/** The shortest time that a suspected member has to refute. */
export function suspicionTimeoutMs(mult: number, n: number, probeIntervalMs: number): number {
  const scale = Math.max(1, Math.log10(Math.max(1, n)));
  return (mult * Math.trunc(scale * MS_PER_UNIT) * probeIntervalMs) / MS_PER_UNIT;
}

/** The number of confirmations that shorten the timeout to its minimum. */
export function confirmationsWanted(suspicionMult: number, n: number): number {
  const wanted = suspicionMult - 2;
  return n - 2 < wanted ? 0 : Math.max(0, wanted);
}

export interface SuspicionTimes {
  readonly confirmations: number;
  readonly wanted: number;
  readonly minMs: number;
  readonly maxMs: number;
}

/** The duration of a suspicion. Each confirmation shortens it, the first one most (Lifeguard). */
export function suspicionMs({ confirmations, wanted, minMs, maxMs }: SuspicionTimes): number {
  if (wanted < 1) return minMs;
  const share = Math.log(confirmations + 1) / Math.log(wanted + 1);
  return Math.max(minMs, Math.floor(maxMs - share * (maxMs - minMs)));
}

/** How often a broadcast is sent, so that all n members most probably receive it. */
export function retransmitLimit(mult: number, n: number): number {
  return mult * Math.ceil(Math.log10(n + 1));
}

/** Larger clusters exchange less often, so that total traffic does not grow quadratically. */
export function pushPullScaleMs(intervalMs: number, n: number): number {
  if (n <= PUSH_PULL_SCALE_FROM) return intervalMs;
  return intervalMs * (Math.ceil(Math.log2(n) - Math.log2(PUSH_PULL_SCALE_FROM)) + 1);
}

/** Timing and sizes of memberlist's three configurations. Go Cask uses `local`. */
export interface Profile {
  readonly probeIntervalMs: number;
  readonly probeTimeoutMs: number;
  readonly gossipIntervalMs: number;
  readonly gossipNodesCount: number;
  readonly gossipToTheDeadMs: number;
  readonly pushPullIntervalMs: number;
  /** For a whole stream, incoming or outgoing. */
  readonly tcpTimeoutMs: number;
  readonly indirectChecksCount: number;
  readonly suspicionMult: number;
  readonly suspicionMaxTimeoutMult: number;
  readonly awarenessMaxMultiplier: number;
}

const LAN: Profile = {
  probeIntervalMs: 1_000,
  probeTimeoutMs: 500,
  gossipIntervalMs: 200,
  gossipNodesCount: 3,
  gossipToTheDeadMs: 30_000,
  pushPullIntervalMs: 30_000,
  tcpTimeoutMs: 10_000,
  indirectChecksCount: 3,
  suspicionMult: 4,
  suspicionMaxTimeoutMult: 6,
  awarenessMaxMultiplier: 8,
};

export const PROFILES = {
  lan: LAN,
  wan: {
    ...LAN,
    probeIntervalMs: 5_000,
    probeTimeoutMs: 3_000,
    gossipIntervalMs: 500,
    gossipNodesCount: 4,
    gossipToTheDeadMs: 60_000,
    pushPullIntervalMs: 60_000,
    tcpTimeoutMs: 30_000,
    suspicionMult: 6,
  },
  local: {
    ...LAN,
    probeTimeoutMs: 200,
    gossipIntervalMs: 100,
    gossipToTheDeadMs: 15_000,
    pushPullIntervalMs: 15_000,
    tcpTimeoutMs: 1_000,
    indirectChecksCount: 1,
    suspicionMult: 3,
  },
} as const satisfies Record<string, Profile>;

export type ProfileName = keyof typeof PROFILES;
