import type { StaleReads } from "../../../../src/model/metadata/object-version.ts";
import { type Script, Stage } from "./stage.ts";
import { WITH_BACKLOGS } from "./staged-backlogs.ts";
import { WITH_LEARNERS } from "./staged-learners.ts";
import { WITH_RETIRED_SERIES } from "./staged-series.ts";
import { WITH_SLOW_NODES } from "./staged-slow-nodes.ts";

/** Schedules that go wrong without one rule of the protocol, and that random ones rarely hit. */
export const STAGED = {
  ...WITH_RETIRED_SERIES,
  ...WITH_BACKLOGS,
  ...WITH_LEARNERS,
  ...WITH_SLOW_NODES,

  "a write is ordered behind what a faster clock has written": [
    5,
    2,
    async ({ host, only, heal, wait, put, get }) => {
      host(1).wallErrorMs = 60_000;
      await wait(1_000);
      only("12 34 35 45");
      await put(1, "a", "v1");
      await put(3, "a", "v2");
      heal();
      await wait(4_000);
      await get(1, "a");
    },
  ],

  "a new file with a condition hides no upload that is under way": [
    3,
    2,
    async ({ only, heal, wait, put, putIf, get }) => {
      only("12");
      await put(3, "a", "v1", 10);
      await putIf(1, "a", ["absent", "v2"]);
      await get(1, "a");
      heal();
      await wait(4_000);
      await get(1, "a");
    },
  ],

  "a conditional write hides no earlier upload that is acknowledged after it was decided": [
    3,
    2,
    async ({ world, links, wait, until, put, putIf, get, expect }) => {
      let arrivesMs = 0;
      world.afterWrite = (_host, call) => {
        if (call !== "publish" || arrivesMs > 0) return;
        arrivesMs = world.time.nowMs + 1_500;
        links((from, to, method) => (method !== "gossip" && [from, to].includes("3") ? arrivesMs : undefined));
      };
      const upload = await put(3, "a", "v1", 0);
      await until(() => arrivesMs > 0);
      await wait(50);
      const conditional = await putIf(1, "a", ["absent", "v2"]);
      await wait(4_000);
      expect(upload.answer === "done" && conditional.answer === "done", "one of the writes is not acknowledged");
      await get(1, "a");
    },
  ],

  "an upload that only the decider has makes no condition fail": [
    3,
    2,
    async ({ links, only, put, putIf, get }) => {
      // Node 1 can still fetch from the others, but none of its changes reaches them.
      links((from, to, method) => (to === "1" || (from === "1" && method !== "fetch") ? "lost" : undefined));
      await put(1, "a", "v1", 20);
      await putIf(1, "a", ["absent", "v2"]);
      only("23");
      await get(2, "a");
    },
  ],

  "a lease ends earlier for a slow clock than for the fast one that gave it": [
    3,
    2,
    async ({ world, host, only, put, get, wait }) => {
      for (const [id, rate] of [
        [1, 1.045],
        [3, 0.955],
      ] as const)
        host(id).rate = rate;
      await wait(3_000);
      world.later(0, () => Object.assign(host(3), { wallErrorMs: -30_000 }));
      only("12");
      await put(1, "a", "v1", 0);
      for (let i = 0; i < 120; i++) await get(3, "a", 20);
    },
  ],

  "a node that starts waits for the leases that it gave before": [
    3,
    2,
    async ({ only, restart, put, get }) => {
      only("12");
      await restart(1);
      await put(1, "a", "v1", 1_200);
      await get(3, "a");
    },
  ],

  "two nodes that can't reach each other send their conditions to the third": [
    3,
    2,
    async ({ only, wait, get, putIf, expect }) => {
      only("13 23");
      for (const id of [1, 2, 3]) await get(id, "a", 0);
      await wait(3_000);
      for (let i = 0; i < 10; i++) {
        const sent = [];
        for (const id of [1, 2, 3]) sent.push(await putIf(id, `n${i}-${id}`, ["absent", "v1"], 0));
        await wait(150);
        expect(
          sent.every(({ answer }) => answer === "done"),
          `conditions wait or fail: ${JSON.stringify(sent)}`,
        );
      }
    },
  ],

  "a short outage of idle nodes leaves no trace": [
    3,
    2,
    async ({ node, only, heal, wait, get, putIf, expect }) => {
      await wait(6_500);
      only("12");
      await wait(3_500);
      heal();
      await wait(4_000);
      expect((await putIf(3, "a", ["absent", "v1"])).answer === "done", "a condition fails");
      await get(3, "a", 1_500);
      expect(
        [1, 2].every((id) => node(id).replicator.exchange.answers["3"] !== false),
        "a node still counts as silent",
      );
    },
  ],

  "a node that fails does not change who decides": [
    5,
    3,
    async ({ world, host, wait, putIf, expect }) => {
      const deciders = new Set<string>();
      world.afterWrite = ({ uuid }, call) => void (call === "propose" && deciders.add(uuid));
      host(4).node?.process.freeze(5_000);
      for (let i = 0; i < 200; i++) await putIf([1, 2, 3, 5][i % 4] as number, `n${i}`, ["absent", "v1"], 20);
      await wait(500);
      expect([...deciders].join() === "1", `the deciders are ${[...deciders]}`);
    },
  ],

  "a proposal that arrives after a greater ballot is not chosen": [
    3,
    2,
    async ({ world, links, heal, wait, until, putIf, get }) => {
      let arrivesMs = 0;
      world.afterWrite = (_host, call) => {
        if (call !== "propose" || arrivesMs > 0) return;
        arrivesMs = world.time.nowMs + 2_800;
        links((from, to, method) => {
          if (from === "1" && method === "announce") return arrivesMs;
          return from === "1" || to === "1" ? "lost" : undefined;
        });
      };
      await putIf(1, "a", ["absent", "v1"], 0);
      await until(() => arrivesMs > 0);
      await wait(1_300);
      await putIf(2, "a", ["absent", "v2"], 2_000);
      heal();
      await wait(5_000);
      await get(3, "a");
    },
  ],

  "a lease begins when it is asked for": [
    3,
    2,
    async ({ world, links, put, get, wait }) => {
      const untilMs = world.time.nowMs + 1_500;
      const late = (a: string, isAnswer: boolean) => (a === "3" && isAnswer ? untilMs : undefined);
      links((a, _b, _method, isAnswer) => late(a, isAnswer));
      await wait(700);
      links((a, b, _method, isAnswer) => (b === "3" || (a === "3" && !isAnswer) ? "lost" : late(a, isAnswer)));
      await put(1, "a", "v1");
      await get(3, "a");
    },
  ],

  "two nodes that both decide have one winner": [
    3,
    2,
    async ({ only, heal, wait, putIf, get }) => {
      only("13 23");
      await wait(3_500);
      for (let i = 0; i < 10; i++) {
        await putIf(2, `a${i}`, ["absent", "v1"], i);
        await putIf(1, `a${i}`, ["absent", "v2"], 500);
      }
      heal();
      await get(3, "a0");
    },
  ],

  "a decider with leases still makes its ballot known first": [
    3,
    2,
    async ({ world, links, heal, wait, restart, putIf, get }) => {
      // Of two ballots with the same number, a random id decides. Each restart changes it.
      for (let i = 0; i < 6; i++) {
        await restart(1);
        await restart(2);
        await wait(4_000);
        const untilMs = world.time.nowMs + 2_800;
        // Node 1 is cut off, but its announcement reaches node 3 in the end, which can then fetch from it.
        links((a, b, method) => {
          if (a + b === "13" && method === "announce") return untilMs;
          return !(a + b).includes("1") || (a === "3" && world.time.nowMs >= untilMs) ? undefined : "lost";
        });
        await putIf(1, `a${i}`, ["absent", "v1"], 2_300);
        await putIf(2, `a${i}`, ["absent", "v2"], 4_000);
        heal();
        await get(3, `a${i}`);
      }
    },
  ],

  "a proposal is finished by the next decider": [
    3,
    2,
    async ({ node, links, heal, wait, putIf, get }) => {
      links((a, b) => (node(1).table.find("docs", "a") && (a === "1" || b === "1") ? "lost" : undefined));
      await putIf(1, "a", ["absent", "v1"], 2_500);
      await putIf(2, "a", ["absent", "v2"]);
      await get(2, "a");
      heal();
      await wait(4_000);
      await get(1, "a");
      await get(2, "a");
    },
  ],

  "a delete marker stays while an earlier upload may arrive": [
    3,
    2,
    async ({ only, heal, wait, put, get, purgeOn }) => {
      await put(1, "a", "v1");
      only("12");
      await put(3, "a", "v2", 10);
      await put(1, "a", null);
      await purgeOn(1, 5_000);
      only("23");
      await wait(10);
      heal();
      await wait(4_000);
      await get(3, "a");
    },
  ],

  "a delete marker stays while a proposal is open": [
    3,
    2,
    async ({ node, links, heal, put, putIf, get, wait }) => {
      await put(1, "a", "v1");
      links((_a, _b, method, isAnswer) => (method === "announce" && isAnswer ? "lost" : undefined));
      await putIf(1, "a", ["v1", "v2"]);
      heal();
      await get(1, "a");
      await put(1, "a", null);
      await wait(1_500);
      void node(2).metastore.write("endDeleteMarkers", node(2).replicator.stable());
      await wait(2_000);
      await putIf(1, "b", ["absent", "v3"]);
      await get(1, "a");
    },
  ],

  "a node with an old disk learns what the others have forgotten": [
    3,
    2,
    async ({ world, host, node, put, get, wait, purgeOn }) => {
      await put(1, "a", "v1");
      const old = node(3).table.serialize();
      await put(1, "a", null);
      for (const id of [1, 1, 2, 1, 2, 1, 2]) await purgeOn(id, 1_500);
      world.stop(host(3), 0);
      host(3).disk = old;
      await wait(3_000);
      await get(3, "a");
    },
  ],

  "a node that knows none of the members founds no cluster": [
    3,
    2,
    async ({ node, only, join, expect, wait }) => {
      only("12 13 23");
      join();
      await wait(4_000);
      expect(!node(4).replicator.provides("completeCopy"), "a node has founded a cluster of its own");
    },
  ],

  "a node that the others don't know is no copy": [
    3,
    2,
    async ({ links, only, join, put, get, wait }) => {
      // Node 1 can still fetch from the others, but none of its changes reaches them.
      links((a, b, method) =>
        ["14", "41", "23", "32"].includes(a + b) || (a === "1" && method === "fetch") ? undefined : "lost",
      );
      join();
      await wait(500);
      await put(1, "a", "v1");
      only("14 23");
      await get(2, "a");
    },
  ],

  "two new disks wait for the third node that had a change": [
    5,
    3,
    async ({ only, wipe, put, get, wait }) => {
      only("12 13 23");
      await put(1, "a", "v1");
      only("23 24 25 34 35 45");
      await wipe(2);
      await wipe(3);
      await wait(8_000);
      await get(4, "a");
    },
  ],

  "a node does not store announced rows before earlier ones": [
    3,
    2,
    async ({ node, only, heal, put, get, wait }) => {
      only("12");
      await put(1, "a", "v1");
      const since = node(1).table.versionVector();
      await put(1, "b", "v2");
      // As node 1 would send it if it were wrong about what node 3 has.
      const { exchange } = node(3).replicator;
      const rows = { seen: node(1).table.versionVector(), since, versions: [...node(1).table.changes(since)] };
      exchange
        .answerAnnouncement({ from: "1", header: exchange.link("1").answer?.header, ...rows } as never)
        .catch(() => undefined);
      await wait(100);
      heal();
      await get(3, "a");
    },
  ],

  "a node with a new disk is no witness": [
    3,
    2,
    async ({ only, wipe, put, get, wait }) => {
      only("12");
      await put(1, "a", "v1");
      only("23");
      await wipe(2);
      await wait(4_000);
      await get(3, "a");
      await get(2, "a");
    },
  ],

  "a node with a new disk needs all members": [
    5,
    3,
    async ({ only, wipe, put, get, wait }) => {
      only("12");
      await put(1, "a", "v1", 50);
      await wipe(2);
      only("23 24 25 34 35 45");
      await wait(2_500);
      only("13 24 25 45");
      await wait(4_000);
      await get(4, "a");
    },
  ],

  "a removed member counts as silent until all others have answered": [
    3,
    2,
    async ({ world, host, only, put, get, wait }) => {
      only("13");
      await put(1, "a", "v1");
      world.remove(host(3));
      await wait(2_500);
      await get(2, "a");
    },
  ],

  "a removed member counts as silent for a new node too": [
    3,
    2,
    async ({ world, host, only, join, put, get, list, wait }) => {
      only("13 24");
      await put(1, "a", "v1");
      world.remove(host(3));
      await wait(2_500);
      join();
      await wait(2_500);
      await get(4, "a");
      await list(4, "a");
    },
    { staleReads: "auto" },
  ],

  "a lower quorum counts when all members know of it": [
    3,
    3,
    async ({ only, restart, put, get, wait }) => {
      only("23");
      await restart(3, 2);
      await wait(2_500);
      await put(3, "a", "v1");
      await get(1, "a");
    },
  ],

  "a higher quorum counts when all members have answered": [
    3,
    1,
    async ({ only, restart, put, get, wait }) => {
      only("23");
      await put(1, "a", "v1", 2_500);
      for (const id of [1, 2, 3]) await restart(id, 2);
      await wait(2_500);
      await get(2, "a");
    },
  ],

  "a node that can fetch but not be reached holds up one change": [
    3,
    2,
    async ({ links, put, get, wait, expect }) => {
      links((_a, b) => (b === "3" ? "lost" : undefined));
      await put(1, "a", "v1");
      await get(3, "a");
      await wait(1_000);
      expect(((await put(1, "a", "v2")).ms as number) < 100, "every write waits for a lease");
    },
  ],

  "nodes join beside a dead member without stopping names": [
    3,
    2,
    async ({ world, host, join, put, putIf, get, wait, expect }) => {
      const serves = async (id: number, value: string) =>
        (await put(id, "a", value)).answer === "done" &&
        (await putIf(id, "a", [value, `${value}+`])).answer === "done" &&
        (await get(id, "a")).answer === `${value}+`;
      world.stop(host(3));
      join();
      join();
      await wait(3_000);
      expect((await serves(1, "v1")) && (await serves(2, "v2")), "a join stops all names while a member is dead");
      world.remove(host(3));
      await wait(3_000);
      expect((await serves(4, "v3")) && (await serves(5, "v4")), "the new nodes do not complete after the removal");
    },
  ],

  "a node that has met nobody founds no cluster": [
    3,
    1,
    async ({ only, join, put, get, wait }) => {
      await put(1, "a", "v1");
      only("12 13 23");
      join();
      await wait(1_500);
      await get(4, "a");
    },
  ],

  "idle nodes send one request a minute": [
    5,
    3,
    async ({ world, wait, expect }) => {
      await wait(10_000);
      const { requestsCount } = world;
      await wait(120_000);
      expect(world.requestsCount - requestsCount <= 2 * 5, "idle nodes send more requests");
    },
  ],

  "a write needs one request to each other node": [
    3,
    2,
    async ({ world, put, expect }) => {
      await put(1, "a", "v1");
      const { requestsCount } = world;
      await put(1, "a", "v2");
      expect(world.requestsCount - requestsCount === 2, "a write needs more requests");
    },
  ],

  "announced rows are stored only after those before them": [
    3,
    2,
    async ({ node, links, heal, put, get, wait }) => {
      await put(1, "a", "v1");
      links((a, b) => (b === "3" || a === "3" ? "lost" : undefined));
      await put(1, "b", "v2");
      heal();
      // As after an answer of an earlier start of node 3.
      const link = node(1).replicator.exchange.link("3");
      link.versionVector = node(1).table.versionVector();
      link.isLate = false;
      links((a, b, method) => (a === "3" && method === "fetch" && b === "2" ? "lost" : undefined));
      await wait(0);
      await put(1, "c", "v3");
      heal();
      await wait(4_000);
      await get(3, "b");
    },
  ],

  "a change that can't be settled is not stored": [
    3,
    3,
    async ({ world, host, node, put, putIf, get, wait, expect }) => {
      await put(1, "a", "v1");
      world.stop(host(3));
      await put(1, "a", null);
      await wait(1_500);
      await put(1, "a", "v2");
      await putIf(1, "a", ["v1", "v3"]);
      expect((await get(1, "a")).answer === "v1", "a failed change makes its name unreadable");
      expect(!node(1).table.hasOpenProposal(), "a failed condition leaves a proposal");
    },
  ],

  "with a majority for names, a node that joins one half of the cluster is no third copy": joinOneHalf("auto"),
  // With the other values of CASK_STALE_READS, the write quorum alone makes the rule apply.
  "a node that joins one half is no third copy of a majority, even if stale reads are allowed": joinOneHalf("always"),
} as const satisfies Record<string, Script>;

function joinOneHalf(staleReads: StaleReads): Script {
  return [
    4,
    2,
    async ({ only, join, wait, put, get, expect }) => {
      await wait(10_000);
      await put(1, "a", "v1");
      await wait(3_000);
      only("12 15 25 34");
      join();
      await wait(8_000);
      await put(1, "a", "v2");
      expect((await get(4, "a")).answer === "v1", "half of the nodes can't read");
    },
    { needsMajority: true, staleReads },
  ];
}

/** Returns what went wrong, or null. */
export async function runStaged(name: keyof typeof STAGED): Promise<string | null> {
  const [nodes, quorum, run, more] = STAGED[name] as Script;
  const stage = await Stage.open({ nodes, quorum, ...more });
  await run(stage);
  return stage.problem ?? stage.world.judge();
}
