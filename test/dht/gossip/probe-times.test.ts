import type { Random } from "../../../src/core/random.ts";
import type { Member } from "../../../src/dht/gossip/swim/members.ts";
import { Members } from "../../../src/dht/gossip/swim/members.ts";
import { Prober } from "../../../src/dht/gossip/swim/probe.ts";
import { HealthScore } from "../../../src/dht/gossip/swim/suspicion.ts";
import { PROFILES } from "../../../src/dht/gossip/swim/timing.ts";
import type { GossipMember } from "../../../src/dht/gossip/swim/types.ts";
import type { PacketMessage } from "../../../src/dht/gossip/wire/messages.ts";
import { stub } from "../../support/fakes/stub.ts";
import { at } from "../../support/gossip/swim-under-test.ts";

/** A prober without the other parts. It knows the members `m0`, `m1`, … and probes the last one first, at 100 ms. */
function setUp(udps: ReadonlyArray<Member["udp"]>, { protocol = 5, nowMs = 100 } = {}) {
  const shown = (name: string) =>
    stub<GossipMember>({ name, endpoint: at(2), state: "alive", incarnation: 1, vsn: [1, protocol] });
  const random = stub<Random>({ next: () => 0 });
  const members = new Members(shown("me"), 100, random);
  const all = udps.map((udp, i) => Object.assign(members.add(shown(`m${i}`))!, { udp }));
  const said: string[] = [];
  const outbox = {
    send: (_to: object, _name: string, message: PacketMessage) =>
      said.push("nack" in message ? `relay${message.nack ? "+nack" : ""}` : message.type),
    sendTogether: (_member: Member, messages: PacketMessage[]) => said.push(`[${messages.map(({ type }) => type)}]`),
    add: () => said.push("tcp"),
  };
  const healthScore = new HealthScore(8);
  let seqNo = 0;
  const prober = new Prober(
    stub({
      members,
      random,
      nowMs,
      outbox,
      healthScore,
      profile: PROFILES.lan,
      graceMs: 0,
      source: () => ({}),
      nextSeqNo: () => ++seqNo,
      stateMessages: { probeFailed: () => said.push("failed") },
      tcpBroadcast: { found: () => said.push("tcpOnly"), exchange: () => said.push("exchange") },
    }),
  );
  /** Returns when the prober is due, and what it has done until then. */
  const run = (count: number) =>
    Array.from({ length: count }, () => {
      const ms = prober.nextDueMs();
      prober.tick(ms);
      return [ms, ...said.splice(0)].join(" ");
    });
  const accuse = (member: Member, reprobeMs = 0) =>
    members.suspected.add(Object.assign(member, { reprobeMs, suspicion: { minMs: 2_000 } }));
  return { prober, all, last: all.at(-1)!, said, run, accuse, healthScore };
}

const NO_REGULAR_PROBES = { nowMs: 99_000 };

test.each([
  [2, "600 relay"],
  [3, "600 relay tcp"],
  [4, "600 relay+nack tcp"],
])("members with protocol %i get only requests that they understand", (protocol, expected) => {
  expect(setUp(["tcpOnly", "answers", "answers"], { protocol }).run(2)).toEqual(["100 ping", expected]);
});

test("a pause of this process moves each deadline, and is no part of the round trip", () => {
  const { prober, run, last } = setUp(["answers", "answers"]);
  run(1);
  prober.postpone(5);
  expect(run(1)).toEqual(["605 relay+nack tcp"]);
  prober.postpone(5);
  expect(run(2)).toEqual(["1110 failed ping", "1360"]);
  prober.acked(2, at(2), 1_400);
  expect(run(1)).toEqual(["2100 ping"]);
  prober.postpone(5);
  expect(prober.acked(3, at(2), 2_112)).toBe(true);
  expect(last.probeMs).toBe(7);
  expect(prober.acked(3, at(2), 2_113)).toBe(false);
});

test("an ack after the verdict counts like a nack, and a response over TCP is ignored then", () => {
  const { prober, run, healthScore, last } = setUp(["answers", "answers", "answers"]);
  run(3);
  prober.streamPinged(1, "answered", 1_200);
  expect(prober.acked(1, at(2), 1_200)).toBe(true);
  expect(run(1)).toEqual(["1350"]);
  expect(healthScore.score).toBe(1);
  expect(last.probeMs).toBeNull();
});

test("a probe with all of its nacks ends at its verdict", () => {
  const { prober, run } = setUp(["answers", "answers"]);
  run(2);
  prober.nacked(1);
  expect(run(2)).toEqual(["1100 failed ping", "1600 relay+nack tcp"]);
});

test("a response over TCP counts once, and needs no relays", () => {
  const { prober, run, healthScore, last } = setUp(["answers", "tcpOnly"]);
  expect(run(1)).toEqual(["100 ping tcp"]);
  healthScore.apply(3);
  for (const ms of [107, 108]) prober.streamPinged(1, "answered", ms);
  expect(last.probeMs).toBe(7);
  expect(healthScore.score).toBe(2);
  expect(run(1)).toEqual(["1100 ping"]);
});

describe("the check of UDP", () => {
  test("sends four pings before a member counts as TCP-only, and leaves the health score alone", () => {
    const { prober, run, last, healthScore } = setUp(["unknown"], NO_REGULAR_PROBES);
    healthScore.apply(1);
    prober.joined(last);
    expect(run(2)).toEqual(["0 [ping]", "250 [ping] tcp"]);
    prober.streamPinged(1, "answered", 260);
    expect(run(3)).toEqual(["500 [ping]", "750 [ping]", "1000 tcpOnly"]);
    expect(healthScore.score).toBe(1);
  });

  test("follows a regular probe that was answered only over TCP", () => {
    const { prober, run } = setUp(["answers"]);
    run(2);
    prober.streamPinged(1, "answered", 700);
    expect(run(1)).toEqual(["1100 ping [ping]"]);
  });

  test("runs for four live members at a time", () => {
    const { prober, run, all } = setUp(Array(6).fill("unknown"), NO_REGULAR_PROBES);
    all[0]!.shown = { ...all[0]!.shown, state: "dead" };
    for (const member of all) prober.joined(member);
    expect([run(1), prober.nextDueMs()]).toEqual([[`0${" [ping]".repeat(4)}`], 250]);
    for (const seqNo of [1, 2]) prober.acked(seqNo, at(2), 0);
    expect(run(1)).toEqual(["0 [ping]"]);
  });

  test.each(["answers", "tcpOnly"])("ends after 16 members with the result %s", (udp) => {
    const { prober, all } = setUp(Array(17).fill("unknown"), NO_REGULAR_PROBES);
    for (const [i, member] of all.entries()) {
      prober.joined(member);
      prober.tick(1_000 * i);
      if (udp === "answers") prober.acked(i + 1, at(2), 1_000 * i);
      else prober.streamPinged(i + 1, "answered", 1_000 * i);
      prober.tick(1_000 * (i + 1));
    }
    expect(all.map((member) => member.udp)).toEqual([...Array(16).fill(udp), "unknown"]);
  });

  test.each<[Member["udp"][], string]>([
    [["tcpOnly", "answers"], "tcpOnly"],
    [["tcpOnly", "answers", "answers"], "unknown"],
    [["unknown", "answers"], "unknown"],
  ])("takes a silent member beside %j for %s", (others, expected) => {
    const { prober, run, last } = setUp([...others, "unknown"], NO_REGULAR_PROBES);
    prober.joined(last);
    run(5);
    expect(last.udp).toBe(expected);
  });
});

describe("a suspected member", () => {
  test("is notified four times within the shortest timeout", () => {
    const { run, all, accuse } = setUp(["answers", "answers"], NO_REGULAR_PROBES);
    for (const [i, member] of all.entries()) accuse(member, i);
    expect(run(4)).toEqual([0, 1, 500, 501].map((ms) => `${ms} [suspect]`));
  });

  test("without UDP is probed once in an interval, and gets the full state when it responds", () => {
    const { prober, run, last, accuse } = setUp(["tcpOnly"], NO_REGULAR_PROBES);
    accuse(last);
    expect(run(1)).toEqual(["0 ping tcp"]);
    prober.streamPinged(1, "answered", 1);
    expect(run(1)).toEqual(["1000 exchange ping tcp"]);
    accuse(last, 1_001);
    expect(run(1)).toEqual(["1001"]);
  });

  test("without UDP waits while 16 others are probed", () => {
    const { run, all, accuse } = setUp(Array(17).fill("tcpOnly"), NO_REGULAR_PROBES);
    for (const member of all) accuse(member);
    expect(run(1)).toEqual([`0${" ping tcp".repeat(16)}`]);
  });
});
