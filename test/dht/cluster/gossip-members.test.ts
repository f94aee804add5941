import {
  GossipMembers,
  type GossipMembersOptions,
  INTRODUCTION_RETRY_MS,
} from "../../../src/dht/cluster/gossip-members.ts";
import { encodeMetadata } from "../../../src/dht/cluster/metadata.ts";
import type { GossipMember } from "../../../src/dht/gossip/swim/types.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

const own = nodeInfoOf("own", { has_data: true, started_ms: 0 });
const other = nodeInfoOf("other", { has_data: true });

const member: GossipMember = {
  name: "other",
  endpoint: { addr: Buffer.from([127, 0, 0, 1]), port: 1 },
  meta: encodeMetadata(other, undefined),
  vsn: Buffer.alloc(6),
  incarnation: 1,
  state: "alive",
  stateSinceMs: 0,
};

/** A node with data, and what it logged and observed. `meetings`: the results of requests to the other node. */
function nodeThatMeets(meetings: (() => Promise<void>)[]) {
  const clock = new ManualClock();
  const observed: string[] = [];
  const errors: string[] = [];
  const members = new GossipMembers({
    clock,
    cluster: {
      uuid: own.uuid,
      nodeInfo: () => own,
      member: () => undefined,
      observed: async ({ uuid }: { uuid: string }, state: string) => {
        observed.push(`${uuid} ${state}`);
        throw new Error("the disk is full");
      },
    },
    heartbeat: { meet: () => meetings.shift()?.() },
    log: { error: (_: unknown, message: string) => errors.push(message) },
  } as unknown as GossipMembersOptions);
  const pull = (kind: "updated" | "dead", state: GossipMember["state"]) =>
    members.onEvent({ kind, member: { ...member, state } });
  return { clock, pull, members, observed, errors };
}

const isDown = () => Promise.reject(new Error("connection refused"));
const responds = () => Promise.resolve();

test("a member that responds late is added once, with its latest state", async () => {
  const { clock, pull, observed, errors } = nodeThatMeets([isDown, responds]);
  pull("updated", "alive");
  await clock.advance(0);
  pull("updated", "suspect");
  pull("dead", "dead");
  await clock.advance(0);
  expect(observed).toEqual([]);
  await clock.advance(10 * INTRODUCTION_RETRY_MS);
  expect(observed).toEqual(["other dead"]);
  expect(errors).toEqual(["the disk is full"]);
});
