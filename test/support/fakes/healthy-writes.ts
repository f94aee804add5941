import type { LocalPeerOptions } from "../../../src/dht/replica/local-peer.ts";

/** A write state without any failure. */
export const HEALTHY_WRITES: LocalPeerOptions["writes"] = {
  assertAccepts: () => undefined,
  isDraining: false,
  charge: () => undefined,
  begun: () => undefined,
  durable: (commit) => commit,
};
