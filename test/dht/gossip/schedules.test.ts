import { BroadcastQueue } from "../../../src/dht/gossip/swim/broadcast-queue.ts";
import { GossipRound } from "../../../src/dht/gossip/swim/gossip-round.ts";
import { IndirectProbes } from "../../../src/dht/gossip/swim/indirect-probes.ts";
import type { Member } from "../../../src/dht/gossip/swim/members.ts";
import { Members } from "../../../src/dht/gossip/swim/members.ts";
import { Outbox } from "../../../src/dht/gossip/swim/outbox.ts";
import { Prober } from "../../../src/dht/gossip/swim/probe.ts";
import { PushPullSchedule } from "../../../src/dht/gossip/swim/push-pull-schedule.ts";
import { TcpBroadcast } from "../../../src/dht/gossip/swim/tcp-broadcast.ts";
import { PROFILES } from "../../../src/dht/gossip/swim/timing.ts";
import type { GossipMember } from "../../../src/dht/gossip/swim/types.ts";
import { encodeMessage } from "../../../src/dht/gossip/wire/message-codec.ts";
import { stub } from "../../support/fakes/stub.ts";
import { at } from "../../support/gossip/swim-under-test.ts";

const profile = { pushPullIntervalMs: 10_000, probeIntervalMs: 1_000, probeTimeoutMs: 600, gossipIntervalMs: 200 };
const memberOf = (endpoint: string, state: string, udp = "tcpOnly") => ({
  shown: { endpoint, state },
  udp,
  sentVersion: 0,
});

function setUp() {
  const all = [
    memberOf("own", "alive"),
    memberOf("dead", "dead"),
    memberOf("udp", "alive", "works"),
    ...[..."abcde"].map((name) => memberOf(name, "alive")),
  ];
  const members = {
    own: all[0],
    count: all.length,
    pick: (count: number, eligible: (member: object) => boolean) => all.filter(eligible).slice(0, count),
  };
  const sent: string[] = [];
  const outbox = {
    add: ({ to }: { to: string }) => sent.push(to),
    send: (_to: object, _name: string, { type }: { type: string }) => sent.push(type),
  };
  const parts = { profile, members, outbox, nowMs: 100, random: { next: () => 0.5 } };
  /** Returns when the part is due, and what it sends then. */
  const run = (part: { nextDueMs(): number; tick(nowMs: number): void }, count: number) =>
    Array.from({ length: count }, () => {
      const ms = part.nextDueMs();
      part.tick(ms);
      return [ms, ...sent.splice(0)].join(" ");
    });
  return { all, parts, sent, run, tcpBroadcast: new TcpBroadcast(stub(parts)) };
}

test("the full state is exchanged soon after a join, regularly, and more often with dead members", () => {
  const { parts, run, tcpBroadcast } = setUp();
  const schedule = new PushPullSchedule(stub({ ...parts, tcpBroadcast }));
  schedule.met(200);
  expect(run(schedule, 7)).toEqual([
    "1200 udp",
    "7600 dead",
    "12600 dead",
    "15100 udp",
    "17600 dead",
    "22600 dead",
    "25100 udp",
  ]);
});

test("a change reaches a limited number of members without UDP, one after the other", () => {
  const { all, run, sent, tcpBroadcast } = setUp();
  tcpBroadcast.heard(1_000);
  expect(run(tcpBroadcast, 6)).toEqual(["1100 a", "1250 b", "1400 c", "1550 d", "1700", "Infinity"]);
  tcpBroadcast.found(stub(all[3]!), 2_000);
  expect(run(tcpBroadcast, 2)).toEqual(["2000 a", "2150"]);
  expect(tcpBroadcast.exchangeNow(1)).toBe(1);
  expect(tcpBroadcast.exchangeNow(9)).toBe(6);
  expect(sent.join()).toBe("a,a,b,c,d,e,udp");
});

test("a ping for another member ends with a nack in time, later if this process was paused", () => {
  const { parts, run } = setUp();
  const probes = new IndirectProbes(stub({ ...parts, nextSeqNo: () => 7, source: () => ({}) }));
  const ask = () => probes.asked(stub({ target: Uint8Array.of(127, 0, 0, 1), port: 1, nack: true }), stub({}), 1_000);
  ask();
  probes.postpone(5);
  expect(run(probes, 3)).toEqual(["1325 ping nack", "1605", "Infinity"]);
  ask();
  expect(probes.acked(7)).toBe(true);
  expect(probes.acked(7)).toBe(false);
});

function membersOf(maxCount: number, ...all: Partial<GossipMember>[]) {
  const members = new Members(stub({ name: "me", state: "alive" }), maxCount, stub({ next: () => 0 }));
  for (const shown of all) members.add(stub({ state: "alive", ...shown }));
  return members;
}

test("the first probe is at a random time within an interval", () => {
  expect(new Prober(stub({ ...setUp().parts, members: membersOf(1) })).nextDueMs()).toBe(600);
});

test("broadcasts go to three members in turn, and to a dead one for 30 s", () => {
  const { parts, run, sent } = setUp();
  const members = membersOf(
    9,
    { name: "a" },
    { name: "b" },
    { name: "c" },
    { name: "dead", state: "dead", stateSinceMs: -29_600 },
  );
  const outbox = { sendNews: ({ name }: Member) => sent.push(name) };
  const round = new GossipRound(stub({ ...parts, members, outbox, profile: PROFILES.lan, queue: { size: 1 } }));
  round.tick(199);
  expect(run(round, 3)).toEqual(["200 dead c b", "400 a dead c", "600 b a c"]);
  for (let i = 0; i < 2; i++) round.joined(members.get("d") ?? members.add(stub({ name: "d", state: "alive" }))!);
  expect(run(round, 2)).toEqual(["800 b d a", "1000 d c b"]);
});

test("a new member replaces the one that has been gone longest, and the others are forgotten in time", () => {
  const members = membersOf(4, ...[2, 1, 3].map((ms) => ({ name: `${ms}`, state: "dead" as const, stateSinceMs: ms })));
  const names = () => members.list().map(({ name }) => name);
  members.add(stub({ name: "new" }));
  expect(names()).toEqual(["me", "2", "3", "new"]);
  members.forget(3);
  expect(names()).toEqual(["me", "3", "new"]);
});

describe("a packet", () => {
  const NACK = { type: "nack", seqNo: 1 } as const; // 9 bytes

  function outboxOf(packetBytes: number, broadcasts: number) {
    const queue = new BroadcastQueue(1_000);
    for (let i = 0; i < broadcasts; i++) queue.add(`${i}`, Buffer.of(1));
    return new Outbox({ queue, packetBytes, members: membersOf(1) });
  }

  test.each([
    [16, 2],
    [17, 3],
    [9_999, 255],
  ])("of %i bytes has %i parts", (bytes, length) => {
    const outbox = outboxOf(bytes, 300);
    outbox.send(at(2), "b", NACK);
    outbox.sendBare(at(2), NACK);
    expect(outbox.take()).toMatchObject([
      { parts: [encodeMessage(NACK), ...Array(length - 1).fill(Buffer.of(1))], crc: false },
      { parts: [encodeMessage(NACK)], crc: false },
    ]);
  });

  test.each([
    [4, false],
    [5, true],
  ])("with a broadcast is sent four times, for protocol %i with a checksum: %s", (protocol, crc) => {
    const outbox = outboxOf(100, 1);
    expect(
      Array.from({ length: 5 }, () => outbox.sendNews(stub({ name: "b", shown: { vsn: [1, protocol, 2] } }))),
    ).toEqual([true, true, true, true, false]);
    expect(outbox.take()).toEqual(Array(4).fill({ do: "packet", parts: [Buffer.of(1)], crc }));
  });
});
