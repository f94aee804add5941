import { MEMBERS_MAX_COUNT } from "../../../src/core/limits.ts";
import type { Swim } from "../../../src/dht/gossip/swim/swim.ts";
import { VSN } from "../../../src/dht/gossip/wire/messages.ts";
import { stub } from "../../support/fakes/stub.ts";
import {
  aliveFrom,
  at,
  entry,
  newSwim,
  runTo,
  STRANGER,
  sent,
  swimWith,
  told,
} from "../../support/gossip/swim-under-test.ts";

const suspect = (node: string, incarnation = 1, from = "x") => ({ type: "suspect", node, incarnation, from }) as const;
const dead = (node: string, incarnation = 1, from = "x") => ({ type: "dead", node, incarnation, from }) as const;
const merge = (nodes: ReturnType<typeof entry>[]) =>
  ({ type: "pushPull", join: false, nodes, userState: new Uint8Array() }) as const;
const state = (swim: ReturnType<typeof newSwim>, name = "b") => {
  const member = swim.member(name);
  return member && `${member.state} ${member.incarnation}`;
};

describe("a newer state is not overwritten", () => {
  test.each([
    ["by an alive message with the same incarnation", aliveFrom("b", 2, 5, { meta: Buffer.from("other") })],
    ["by an alive message with a lower incarnation", aliveFrom("b", 2, 4)],
    ["by a suspect message with a lower incarnation", suspect("b", 4)],
    ["by a dead message with a lower incarnation", dead("b", 4)],
    ["by a leave message with a lower incarnation", dead("b", 4, "b")],
  ])("%s", (_name, message) => {
    const swim = newSwim();
    swim.received(aliveFrom("b", 2, 5), at(2), 0);
    expect(told(swim.received(message, at(3), 1))).toEqual([]);
    expect(state(swim)).toBe("alive 5");
  });

  test("by an outdated push/pull", () => {
    const swim = newSwim();
    swim.received(aliveFrom("b", 2, 5), at(2), 0);
    for (const was of ["alive", "suspect", "dead", "left"] as const)
      swim.merge(merge([entry("b", 2, { incarnation: 4, state: was })]), 1);
    expect(state(swim)).toBe("alive 5");
  });

  test("unless a dead or left member returns with a higher incarnation", () => {
    for (const gone of [dead("b", 5), dead("b", 5, "b")]) {
      const swim = newSwim();
      swim.received(aliveFrom("b", 2, 5), at(2), 0);
      swim.received(gone, at(3), 1);
      swim.received(aliveFrom("b", 2, 5), at(2), 2);
      expect(state(swim)).not.toMatch(/alive/);
      expect(told(swim.received(aliveFrom("b", 2, 6), at(2), 3))).toEqual(["joined b"]);
    }
  });
});

test("accepts suspect and dead messages with the same incarnation, and reports each change once", () => {
  const swim = swimWith(["b", "c"]);
  expect(told(swim.received(suspect("b"), at(3), 1))).toEqual(["state b"]);
  expect(state(swim)).toBe("suspect 1");
  expect(told(swim.received(dead("b"), at(3), 2))).toEqual(["dead b"]);
  expect(told(swim.received(dead("b"), at(3), 3))).toEqual([]);
  expect(told(swim.received(suspect("b"), at(3), 4))).toEqual([]);
  expect(state(swim)).toBe("dead 1");
});

test("ignores messages about unknown members, except alive messages", () => {
  const swim = newSwim();
  swim.received(suspect("z"), at(3), 0);
  swim.received(dead("z"), at(3), 0);
  swim.merge(merge([entry("z", 9, { state: "dead" }), entry("y", 8, { state: "left" })]), 0);
  expect(swim.members()).toHaveLength(1);
});

describe("a message about this node is refuted if necessary:", () => {
  test.each([
    ["suspect", suspect("me", 7), 8],
    ["dead", dead("me", 7), 8],
    ["left", dead("me", 7, "me"), 8],
    ["alive with other metadata", aliveFrom("me", 1, 7, { meta: Buffer.from("x") }), 8],
    ["an outdated suspect message", suspect("me", 0), 1],
    ["its own alive message", aliveFrom("me", 1, 1), 1],
  ])("%s", (_name, message, incarnation) => {
    const swim = swimWith(["b"]);
    swim.received(message, at(2), 1);
    expect(swim.member("me")).toMatchObject({ state: "alive", incarnation });
    expect(swim.status().healthScore).toBe(incarnation > 1 ? 1 : 0);
  });

  test("each suspicion is answered directly to its sender", () => {
    const swim = swimWith(["b"]);
    for (let i = 0; i < 2; i++) {
      const answers = sent(swim.received(suspect("me", 1), at(2), i));
      expect(answers).toEqual([
        { to: 2, message: expect.objectContaining({ type: "alive", node: "me", incarnation: 2 }) },
      ]);
    }
  });

  test.each([2 ** 32 - 1, 2 ** 32 - 2 ** 16])(
    "the incarnation never overflows: %d is not refuted but counted",
    (incarnation) => {
      const swim = swimWith(["b"]);
      swim.received(suspect("me", incarnation), at(2), 1);
      swim.received(dead("me", incarnation), at(2), 1);
      swim.received(aliveFrom("me", 1, incarnation, { meta: Buffer.from("x") }), at(2), 1);
      expect(swim.member("me")).toMatchObject({ state: "alive", incarnation: 1 });
      expect(swim.status().refused).toMatchObject({ incarnation: 3 });
    },
  );

  test("a suspicion that cannot be refuted is reported", () => {
    const effects = newSwim().received(suspect("me", 2 ** 32 - 2 ** 16), at(2), 1);
    expect(told(effects)).toEqual(["unrefuted me"]);
  });

  test("such an incarnation is also ignored for other members, because they could not refute it either", () => {
    const swim = swimWith(["b"]);
    for (const message of [aliveFrom("b", 2, 2 ** 32 - 1), suspect("b", 2 ** 32 - 1), dead("b", 2 ** 32 - 1)])
      swim.received(message, STRANGER, 1);
    expect(state(swim)).toBe("alive 1");
  });
});

describe("another address for a known name", () => {
  test.each([
    ["another port", at(2, 9_999)],
    ["another host", at(3)],
    [
      "the same address in 16 bytes",
      { addr: Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 10, 0, 0, 2), port: 7946 },
    ],
  ])("is a conflict while the member is alive: %s", (_name, endpoint) => {
    const swim = swimWith(["b"]);
    expect(told(swim.received(aliveFrom("b", 2, 9, endpoint), STRANGER, 1))).toEqual(["conflict b"]);
    expect(swim.member("b")).toMatchObject({ incarnation: 1, endpoint: at(2) });
  });

  test("is a conflict when the member has just died, but is accepted a second later", () => {
    const swim = swimWith(["b"]);
    swim.received(dead("b"), at(3), 1);
    expect(told(swim.received(aliveFrom("b", 9, 9), at(9), 2))).toEqual(["conflict b"]);
    expect(told(swim.received(aliveFrom("b", 9, 9), at(9), 1_001))).toEqual(["joined b"]);
  });

  test("is accepted immediately, with any incarnation, after the member left", () => {
    const swim = swimWith(["b"]);
    swim.received(dead("b", 1, "b"), at(2), 1);
    expect(told(swim.received(aliveFrom("b", 9, 1), at(9), 2))).toEqual(["joined b"]);
    expect(swim.member("b")).toMatchObject({ state: "alive", endpoint: at(9) });
  });

  test("is a conflict if the name is that of this node", () => {
    expect(told(newSwim().received(aliveFrom("me", 9, 9), at(9), 1))).toEqual(["conflict me"]);
  });
});

test("updates the metadata of a member with a higher incarnation", () => {
  const swim = swimWith(["b"]);
  const effects = swim.received(aliveFrom("b", 2, 2, { meta: Buffer.from("new") }), at(2), 1);
  expect(told(effects)).toEqual(["updated b"]);
  expect(Buffer.from(swim.member("b")?.meta ?? []).toString()).toBe("new");
});

test("copies the bytes it keeps about a member, so that the packet can be freed", () => {
  const swim = newSwim();
  const meta = Buffer.from("meta");
  swim.received(aliveFrom("b", 2, 1, { meta }), at(2), 0);
  meta.fill(0);
  expect(Buffer.from(swim.member("b")?.meta ?? []).toString()).toBe("meta");
});

describe("the member list is limited:", () => {
  test("10,000 fake members evict dead members but no live one", () => {
    const swim = swimWith(["b", "c"]);
    swim.received(dead("c"), at(2), 1);
    for (let i = 0; i < 10_000; i++) swim.received(aliveFrom(`invented-${i}`, i & 0xff), STRANGER, 2);
    expect(swim.members()).toHaveLength(MEMBERS_MAX_COUNT);
    expect(swim.member("c")).toBeUndefined();
    expect(state(swim)).toBe("alive 1");
    expect(swim.status().queuedBroadcasts).toBeLessThanOrEqual(MEMBERS_MAX_COUNT);
    expect(swim.status().refused["members"]).toBe(10_000 - (MEMBERS_MAX_COUNT - 2));
  });

  test.each([
    ["a name of 300 characters", { node: "n".repeat(300) }, "name"],
    ["an empty name", { node: "" }, "name"],
    ["no address", { addr: null }, "address"],
    ["an address of 3 bytes", { addr: Uint8Array.of(1, 2, 3) }, "address"],
    ["600 bytes of metadata", { meta: Buffer.alloc(600) }, "metadata"],
    ["no versions", { vsn: null }, "version"],
    ["3 bytes of versions", { vsn: Uint8Array.of(1, 5, 2) }, "version"],
    ["an unsupported protocol version", { vsn: Uint8Array.of(3, 5, 3, 0, 0, 0) }, "version"],
  ])("a member with %s is rejected", (_name, more, reason) => {
    const swim = newSwim();
    swim.received({ ...aliveFrom("b", 2), ...more }, at(2), 0);
    expect(swim.members()).toHaveLength(1);
    expect(swim.status()).toMatchObject({ refused: { [reason]: 1 }, queuedBroadcasts: 1 });
  });
});

describe("a push/pull", () => {
  test("adds live members as alive, left ones as left, and dead ones as suspect, in the name of this node", () => {
    const swim = swimWith(["b", "c", "d", "e"]);
    const nodes = [
      entry("n", 9),
      entry("b", 2, { state: "left" }),
      entry("c", 3, { state: "dead" }),
      entry("d", 4, { state: "suspect" }),
    ];
    const effects = swim.merge(merge(nodes), 1);
    expect(told(effects)).toEqual(["joined n", "left b", "state c", "state d"]);
    const said = sent(runTo(swim, 300)).filter(({ message }) => message.type === "suspect");
    expect(said.length).toBeGreaterThan(0);
    expect(said.every(({ message }) => message.type === "suspect" && message.from === "me")).toBe(true);
  });

  test.each([
    ["3 bytes", Uint8Array.of(1, 5, 2)],
    ["nil", null],
    ["protocol 9", Uint8Array.of(1, 9, 9, 0, 0, 0)],
    ["delegate protocol 3", Uint8Array.of(1, 5, 2, 0, 0, 3)],
  ])("is rejected completely if one member has an invalid version (%s)", (_name, vsn) => {
    const swim = newSwim();
    const nodes = [entry("b", 2), entry("c", 3, { vsn, state: "dead" })];
    expect(() => swim.merge(merge(nodes), 0)).toThrow(expect.objectContaining({ name: "Refused", reason: "version" }));
    expect(swim.members()).toHaveLength(1);
  });

  test("sends the state of this node first, in the same form as that of others", () => {
    expect(swimWith(["b"]).localState()).toEqual([
      { name: "me", ...at(1), meta: null, vsn: VSN, incarnation: 1, state: "alive" },
      { name: "b", ...at(2), meta: null, vsn: VSN, incarnation: 1, state: "alive" },
    ]);
  });
});

test("removes dead and left members at the end of a round after their retention time", () => {
  const swim = swimWith(["b", "c"]);
  swim.received(dead("b"), at(3), 0);
  swim.received(dead("c", 1, "c"), at(3), 0);
  runTo(swim, 29_000);
  expect(swim.members()).toHaveLength(3);
  runTo(swim, 32_000);
  expect(swim.members()).toHaveLength(1);
});

test("the highest incarnation can be reached, but not exceeded", () => {
  const swim = swimWith(["b"], { incarnation: 0xfffe_ffff });
  const other = newSwim();
  expect([1, 2].flatMap((ms) => told(swim.updateMeta(Buffer.of(ms), ms)))).toEqual(["updated me", "unrefuted me"]);
  swim.received(dead("b", 0xffff_0000), at(3), 3);
  other.received(suspect("me", 0xfffe_ffff), at(3), 3);
  expect(state(swim)).toBe("dead 4294901760");
  expect(state(other, "me")).toBe("alive 4294901760");
});

test("the time of a state changes with the state, and not with the metadata", () => {
  const swim = swimWith(["b"]);
  const after = [aliveFrom("b", 2, 2), suspect("b", 2), aliveFrom("b", 2, 3)].map((message, i) => [
    ...told(swim.received(message, at(2), i + 1)),
    swim.member("b")?.stateSinceMs,
  ]);
  expect(after).toEqual([[0], ["state b", 2], ["state b", 3]]);
});

test("a refutation carries even one byte of metadata, and answers only what it outdates", () => {
  const meta = Uint8Array.of(7);
  const swim = newSwim({ meta });
  swim.received(aliveFrom("me", 1, 1), at(2), 1);
  expect(swim.localState()).toEqual([entry("me", 1, { meta, incarnation: 2 })]);
  expect(sent(swim.received(suspect("me"), at(2), 1))).toEqual([{ to: 2, message: aliveFrom("me", 1, 2, { meta }) }]);
  expect(swim.received(suspect("other"), at(2), 1)).toEqual([]);
  swim.received(aliveFrom("me", 1, 2, { meta, vsn: Uint8Array.of(...VSN, 9) }), at(2), 1);
  expect(state(swim, "me")).toBe("alive 2");
});

test("port 0 stands for the port of this node, and a push/pull with another address is a conflict", () => {
  const swim = newSwim();
  swim.received(aliveFrom("b", 2, 1, { port: 0 }), at(2), 0);
  expect([at(2), at(3), at(2, 1)].map((endpoint) => told(swim.merge(merge([entry("b", 2, endpoint)]), 1)))).toEqual([
    [],
    ["conflict b"],
    ["conflict b"],
  ]);
});

test.each<[string, (swim: Swim, nowMs: number) => unknown]>([
  ["a timer", (swim, ms) => swim.tick(ms)],
  ["a push/pull", (swim, ms) => swim.merge(merge([]), ms)],
  ["a ping over TCP", (swim, ms) => swim.streamPinged(1, "silent", ms)],
  ["new metadata", (swim, ms) => swim.updateMeta(Buffer.of(), ms)],
  ["a leave", (swim, ms) => swim.leave(ms)],
])("%s that comes 250 ms after the due time raises the health score", (_name, act) => {
  const scores = [249, 250, 1_001].map((lateMs) => {
    const swim = newSwim();
    act(swim, swim.nextDueMs() + lateMs);
    return swim.status().healthScore;
  });
  expect(scores).toEqual([0, 1, 2]);
});

test("a pause that the caller reports counts once, and delays the nack for another member", () => {
  const swim = newSwim();
  swim.received({ type: "indirectPing", seqNo: 9, target: at(3).addr, port: 0, node: "c", nack: true }, at(2), 0);
  swim.lagged(1_000, 1_000);
  expect([runTo(swim, 2_000).map(({ atMs }) => atMs), swim.status().healthScore]).toEqual([[1_400], 1]);
});

test("pings have consecutive numbers of 32 bits from a random start", () => {
  const swim = swimWith(["b", "c"], { random: stub({ next: () => 1 - 2 ** -31 }) });
  expect(sent(swim.tick(0))).toMatchObject([{ message: { seqNo: 4_294_967_295 } }, { message: { seqNo: 0 } }]);
});

test.each([
  [1, 1, 600],
  [5, 4, 300],
])("a node with %i others leaves with %i push/pulls, in %i ms", (count, exchanges, ms) => {
  const swim = swimWith([..."bcdef"].slice(0, count));
  expect(swim.hasLeft()).toBe(false);
  expect(swim.leave(0).filter((effect) => effect.do === "pushPull")).toHaveLength(exchanges);
  runTo(swim, ms - 1);
  expect(swim.hasLeft()).toBe(false);
  runTo(swim, ms);
  expect(swim.hasLeft()).toBe(true);
});
