/** Orders of faults that chance rarely finds. Each begins on three or more nodes that agree. */
import type { NamesNode } from "../protocol/names-node.ts";
import { BUCKET } from "../protocol/world.ts";
import type { Faults } from "./faults.ts";
import type { Site } from "./site.ts";

type Scene = (site: Site, faults: Faults) => Promise<void>;

const nodeOf = ({ world }: Site, uuid: number) => world.host(uuid).node as NamesNode;

/** The sender dies for good with a backlog, in the middle of an upload through another node. */
const lostSender: Scene = async (site, faults) => {
  site.modeOf = () => "down";
  await Promise.all(["a1", "a2", "b1"].map((name) => site.put(name)));
  const sender =
    nodeOf(site, 1)
      .table.queuesOf(BUCKET)
      ?.find(({ target }) => target === "one")?.sender ?? "1";
  faults.afterWrite("publish", () => site.world.stop(site.world.host(sender)));
  await site.put("last", {}, nodeOf(site, sender === "1" ? 2 : 1));
};

/** Events of clocks that were ahead come last. So a cursor passes the end of a delete marker before its beginning. */
const clockAhead: Scene = async (site) => {
  site.modeOf = () => "refusing";
  await site.put("first", {}, nodeOf(site, 1));
  for (const host of site.world.hosts) host.wallErrorMs = 5_000; // one alone would be outvoted
  await site.sleep(1_000);
  await site.put("ahead", {}, nodeOf(site, 2));
  await site.change(
    "delete",
    "ahead",
    ({ objects }, by) => objects.remove(BUCKET, "ahead", undefined, by),
    nodeOf(site, 2),
  );
  for (const host of site.world.hosts) host.wallErrorMs = 0;
  await site.sleep(3_000);
  await site.put("later", {}, nodeOf(site, 1));
  site.modeOf = (_target, _from, name) => (name === "ahead" ? "refusing" : "up");
  await site.sleep(9_000);
};

/** A decider is cut off when it has chosen a proposal. The others choose it again. */
const twoDeciders: Scene = async (site, faults) => {
  const cutOff = (uuid: string) => {
    site.world.fateOf = (from, to) => ([from, to].includes(uuid) ? "lost" : undefined);
  };
  cutOff("1");
  await site.sleep(4_500);
  faults.afterWrite("choose", ({ uuid }) => cutOff(uuid));
  await Promise.all([site.put("twice", { expected: "absent" }, nodeOf(site, 2)), site.sleep(10_000)]);
  site.world.afterWrite = () => undefined;
  cutOff("none");
  await site.sleep(3_500);
};

/** Only the feed must not repeat an event after a fault, and only runs without it forget rows. */
export function scenesFor(hasFeed: boolean): Scene[] {
  return hasFeed ? [lostSender, lostSender, twoDeciders] : [lostSender, clockAhead, clockAhead];
}
