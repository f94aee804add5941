import { Swim, type SwimOptions } from "../../../src/dht/gossip/swim/swim.ts";
import { PROFILES } from "../../../src/dht/gossip/swim/timing.ts";
import type { Effect } from "../../../src/dht/gossip/swim/types.ts";
import { decodeMessage } from "../../../src/dht/gossip/wire/message-codec.ts";
import {
  type Alive,
  type Endpoint,
  type PacketMessage,
  type PushNodeState,
  VSN,
} from "../../../src/dht/gossip/wire/messages.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";

export const at = (last: number, port = 7946): Endpoint => ({ addr: Uint8Array.of(10, 0, 0, last), port });
/** The address of a host that is not a member. */
export const STRANGER = at(200, 5_555);

export function newSwim(options: Partial<SwimOptions> = {}): Swim {
  return new Swim({
    name: "me",
    endpoint: at(1),
    meta: new Uint8Array(),
    vsn: VSN,
    profile: PROFILES.lan,
    random: new SeededRandom(1),
    nowMs: 0,
    packetBytes: 1_350,
    ...options,
  });
}

export function aliveFrom(node: string, last: number, incarnation = 1, more: Partial<Alive> = {}): Alive {
  return { type: "alive", node, ...at(last), meta: null, vsn: VSN, incarnation, ...more };
}

export function entry(name: string, last: number, more: Partial<PushNodeState> = {}): PushNodeState {
  return { name, ...at(last), meta: null, vsn: VSN, incarnation: 1, state: "alive", ...more };
}

/**
 * Returns a node that knows `b`, `c`, … at 10.0.0.2, .3, … and has no more broadcasts about them.
 */
export function swimWith(names: readonly string[], options: Partial<SwimOptions> = {}): Swim {
  const swim = newSwim(options);
  names.forEach((name, i) => void swim.received(aliveFrom(name, i + 2), at(i + 2), 0));
  return swim;
}

export interface SentMessage {
  readonly to: number;
  readonly message: PacketMessage;
}

export const sent = (effects: readonly Effect[]): SentMessage[] =>
  effects.flatMap((effect) =>
    effect.do === "packet"
      ? effect.parts.map((part) => ({ to: effect.to.addr.at(-1) ?? 0, message: decodeMessage(part) }))
      : [],
  );

/** `joined b`, `dead c`, … */
export const told = (effects: readonly Effect[]): string[] =>
  effects.flatMap((effect) => (effect.do === "event" ? [`${effect.event.kind} ${effect.event.member.name}`] : []));

/** Runs all timers until `untilMs`, and returns the requested effects. */
export function runTo(swim: Swim, untilMs: number, answer: (effect: Effect, nowMs: number) => void = () => undefined) {
  const all: (Effect & { readonly atMs: number })[] = [];
  for (let nowMs = swim.nextDueMs(); nowMs <= untilMs; nowMs = swim.nextDueMs())
    for (const effect of swim.tick(nowMs)) {
      all.push({ ...effect, atMs: nowMs });
      answer(effect, nowMs);
    }
  return all;
}

/** Acknowledges every ping to one of these members immediately. */
export function answering(swim: Swim, lasts: readonly number[]) {
  return (effect: Effect, nowMs: number) => {
    if (effect.do !== "packet" || !lasts.includes(effect.to.addr.at(-1) ?? 0)) return;
    for (const { message } of sent([effect]))
      if (message.type === "ping")
        swim.received({ type: "ack", seqNo: message.seqNo, payload: null }, effect.to, nowMs);
  };
}
