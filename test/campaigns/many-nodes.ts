import { Stage } from "../support/sim/protocol/stage.ts";
import { requestsPerUpload } from "../support/sim/protocol/staged-learners.ts";

/**
 * `npm run campaign many-nodes`: counts the requests about names in simulated clusters with three zones.
 */

for (const nodes of [6, 24, 100]) {
  const stage = await Stage.open({ nodes, quorum: 2, needsMajority: true, staleReads: "auto", zones: "abc" });
  const { world } = stage;
  await stage.wait(20_000);
  const before = world.requestsCount;
  await stage.wait(20_000);
  const idle = (world.requestsCount - before) / 20;
  const learner = world.hosts.find((host) => !world.voters.includes(host));
  const atVoter = await requestsPerUpload(stage, 1);
  const atLearner = await requestsPerUpload(stage, Number(learner?.uuid));
  console.log(
    `${nodes} nodes, ${world.voters.length} voters: ${atVoter} requests for an upload at a voter, ${atLearner} at a learner, ${idle} in an idle second`,
  );
}
