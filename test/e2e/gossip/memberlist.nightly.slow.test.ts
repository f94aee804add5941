import { describeWithMemberlist } from "../../support/gossip/memberlist-tests.ts";

describe.each(["encrypted", "unencrypted, like Go Cask"] as const)("%s", (kind) => {
  describeWithMemberlist({ kind, profile: "local", killsNodes: true });
  describeWithMemberlist({ kind, profile: "lan", killsNodes: true });
  // With the WAN profile a death takes at least half a minute. Its formula has its own test.
  describeWithMemberlist({ kind, profile: "wan", killsNodes: false });
});
