import { IndirectProbes } from "../../src/gossip/swim/indirect-probes.ts";
import { PushPullSchedule } from "../../src/gossip/swim/push-pull-schedule.ts";
import { TcpBroadcast } from "../../src/gossip/swim/tcp-broadcast.ts";
import { stub } from "../support/fakes/stub.ts";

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
  expect([tcpBroadcast.exchangeNow(1), tcpBroadcast.exchangeNow(9), sent.join()]).toEqual([1, 6, "a,a,b,c,d,e,udp"]);
});

test("a ping for another member ends with a nack in time, later if this process was paused", () => {
  const { parts, run } = setUp();
  const probes = new IndirectProbes(stub({ ...parts, nextSeqNo: () => 7, source: () => ({}) }));
  const ask = () => probes.asked(stub({ target: Uint8Array.of(127, 0, 0, 1), port: 1, nack: true }), stub({}), 1_000);
  ask();
  probes.postpone(5);
  expect(run(probes, 3)).toEqual(["1325 ping nack", "1605", "Infinity"]);
  ask();
  expect([probes.acked(7), probes.acked(7)]).toEqual([true, false]);
});
