import { describeWithMemberlist } from "../../support/gossip/memberlist-tests.ts";

for (const kind of ["encrypted", "unencrypted, like Go Cask"] as const) {
  describeWithMemberlist({ kind, profile: "local", killsNodes: true });
  describeWithMemberlist({ kind, profile: "lan", killsNodes: true });
  // With the WAN profile a death takes at least half a minute. Its formula has its own test.
  describeWithMemberlist({ kind, profile: "wan", killsNodes: false });
}
