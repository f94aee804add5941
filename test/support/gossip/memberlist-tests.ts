import { deriveGossipKey } from "../../../src/dht/gossip/wire/encryption.ts";
import { eventually, type NodeProcess, ProcessCluster, SECRET, type Status, until } from "../processes/processes.ts";
import { MemberlistPeer, whyNoMemberlist } from "./memberlist-peer.ts";

const reason = whyNoMemberlist();
if (reason) console.log(`memberlist.test: skipped, ${reason}`);
const withGo = reason ? describe.skip : describe;

const KINDS = {
  "unencrypted, like Go Cask": { settings: { CASK_GOSSIP_ENCRYPTION: "false", CASK_VNODES: "16" }, flags: {} },
  encrypted: { settings: {}, flags: { key: deriveGossipKey(SECRET).toString("hex") } },
} as const;

interface Pairing {
  readonly kind: keyof typeof KINDS;
  readonly profile: "local" | "lan" | "wan";
  /** Each death takes many seconds to detect. */
  readonly killsNodes: boolean;
}

/** Metadata in the format of a Go Cask node. */
function caskMeta(uuid: string, writeable = true): string {
  return JSON.stringify({ uuid, base_url: "http://127.0.0.1:1", writeable, secret: SECRET, neighbors: null });
}

async function isSuspectedBy(peers: readonly MemberlistPeer[], name: string): Promise<boolean> {
  const states = await Promise.all(peers.map((peer) => peer.stateOf(name)));
  return states.includes("suspect");
}

export function describeWithMemberlist({ kind, profile, killsNodes }: Pairing): void {
  withGo(`with two nodes of Go's memberlist, ${kind}, profile ${profile}`, () => {
    const { settings, flags } = KINDS[kind];
    let cluster: ProcessCluster;
    let ours: NodeProcess;
    let go: [MemberlistPeer, MemberlistPeer];

    beforeAll(async () => {
      cluster = await ProcessCluster.prepare(1, {
        ...settings,
        CASK_GOSSIP_PROFILE: profile,
        CASK_CLUSTER_SECRET: SECRET,
        CASK_REPLICATION: "1",
      });
      ours = cluster.node(0);
      const peer = (name: string, more: Record<string, string> = {}) =>
        MemberlistPeer.start({ name, profile, meta: caskMeta(name), ...flags, ...more });
      const first = await peer("go-1");
      // One Go node is the seed of the cask node, which is the seed of the other one.
      ours.start({ CASK_NEIGHBORS: first.address as string });
      await until("the cask node has joined", async () => (await ours.status()).node.joined);
      const address = (await ours.status()).gossip?.address as string;
      go = [first, await peer("go-2", { join: address })];
    }, 30_000);
    afterAll(async () => {
      await Promise.all(go.map((peer) => peer.kill()));
      await cluster.stop();
    });

    const stateOf = async (uuid: string) => (await ours.status()).members.find((member) => member.uuid === uuid)?.state;
    const stateIs = (uuid: string, state: string) => async () => (await stateOf(uuid)) === state;

    test("all nodes know each other after joins in both directions", async () => {
      for (const uuid of ["go-1", "go-2"]) await until(`the cask node sees ${uuid}`, stateIs(uuid, "alive"));
      for (const peer of go) {
        await until("the Go node sees all members", async () => {
          const members = await peer.members();
          return members.length === 3 && members.every(({ state }) => state === "alive");
        });
      }
      const own = (await go[0].members()).find(({ name }) => name === "node0");
      expect(JSON.parse(own?.meta ?? "")).toMatchObject({ uuid: "node0", base_url: ours.url, writeable: true });
    });

    test("changed metadata is received in both directions", async () => {
      go[0].command(`meta ${caskMeta("go-1", false)}`);
      await until("the cask node has received the change", async () => {
        const { members } = await ours.status();
        return members.some(({ uuid, writeable }) => uuid === "go-1" && !writeable);
      });
    });

    test("a node that is suspended until it is suspected refutes that, whether it is a Go node or not", async () => {
      ours.signal("SIGSTOP");
      await until("a Go node suspects the cask node", () => isSuspectedBy(go, "node0"));
      ours.signal("SIGCONT");
      for (const peer of go)
        await until("the Go node sees the cask node", async () => (await peer.stateOf("node0")) === "alive");
      go[1].signal("SIGSTOP");
      await until("the cask node suspects go-2", stateIs("go-2", "suspect"));
      go[1].signal("SIGCONT");
      await until("the cask node sees go-2", stateIs("go-2", "alive"));
      for (const peer of go)
        await until("the Go node sees the cask node", async () => (await peer.stateOf("node0")) === "alive");
      expect(ours.output).not.toMatch(/go-2 .* is dead/);
      for (const peer of go) expect(peer.saw("leave", "node0")).toBe(false);
    }, 120_000);

    const look = async () => {
      const { gossip, members } = await ours.status();
      const { healthScore, messagesIn, messagesOut } = gossip as NonNullable<Status["gossip"]>;
      const count = (amounts: typeof messagesIn, type: string) => amounts[type]?.count ?? 0;
      return {
        scores: `${healthScore},${await go[0].health()}`,
        asked: count(messagesOut, "indirectPing"),
        nacked: count(messagesIn, "nack"),
        nacks: count(messagesOut, "nack"),
        isSuspect: members.some(({ uuid, state }) => uuid === "go-2" && state === "suspect"),
      };
    };

    /**
     * go-2 is silent until a nack was sent in each direction. Returns for which share of the time,
     * after the suspicion began, both other nodes were healthy.
     */
    const shareOfHealth = async () => {
      await until("all nodes are healthy", async () => (await look()).scores === "0,0", 40_000);
      const before = await look();
      go[1].signal("SIGSTOP");
      const scores: string[] = [];
      let answeredMs = Number.POSITIVE_INFINITY;
      const isOver = async () => {
        const { nacked, asked, nacks, scores: now, isSuspect } = await look();
        if (isSuspect) scores.push(now);
        // Go nodes send one nack for each request, because no other node can respond; so do cask
        // nodes.
        if (nacked > before.nacked && nacked - before.nacked >= asked - before.asked && nacks > before.nacks)
          answeredMs = Math.min(answeredMs, performance.now());
        return performance.now() > answeredMs + 1_000;
      };
      await until("each side has sent a nack", isOver, 40_000);
      go[1].signal("SIGCONT");
      await until("the cask node sees go-2", stateIs("go-2", "alive"));
      for (const peer of go)
        await until("the Go node sees the cask node", async () => (await peer.stateOf("node0")) === "alive");
      await until("the Go node sees go-2", async () => (await go[0].stateOf("go-2")) === "alive");
      return scores.filter((each) => each === "0,0").length / scores.length;
    };

    test("both kinds of nodes send nacks, so that a node that finds a member silent does not suspect itself", async () => {
      let share = 0;
      // Repeated if necessary, because a process that was delayed rightly suspects itself.
      for (let times = 0; times < 3 && !(share > 0.8); times++) share = await shareOfHealth();
      expect(share).toBeGreaterThan(0.8);
    }, 240_000);

    if (killsNodes)
      test("a killed Go node is dead within the calculated time, and alive after it rejoins with the same name", async () => {
        const port = (go[1].address as string).split(":")[1] as string;
        await go[1].kill();
        await until("the cask node sees it as dead", stateIs("go-2", "dead"), 20_000);
        const join = (await ours.status()).gossip?.address as string;
        go[1] = await MemberlistPeer.start({
          name: "go-2",
          profile,
          meta: caskMeta("go-2"),
          port,
          join,
          ...flags,
        });
        await until("it is alive again", stateIs("go-2", "alive"));
      }, 40_000);

    test("a Go node that leaves is shown as left", async () => {
      go[1].command("leave");
      await until("the cask node sees the change", stateIs("go-2", "left"));
    });

    if (killsNodes)
      test("a killed cask node is dead, and alive after a restart", async () => {
        const again = { CASK_NEIGHBORS: go[0].address as string };
        await ours.kill();
        // The maximum suspicion timeout, because no other node can confirm it.
        await until("the Go node sees it as dead", async () => (await go[0].stateOf("node0")) === "dead", 30_000);
        ours.start(again);
        await until("the cask node is alive again", async () => (await go[0].stateOf("node0")) === "alive");
      }, 80_000);

    test("a cask node that is stopped is shown as left", async () => {
      expect(await ours.stop()).toBe(0);
      await eventually(async () => {
        expect(await go[0].stateOf("node0")).toBe("left");
      });
    });
  });
}
