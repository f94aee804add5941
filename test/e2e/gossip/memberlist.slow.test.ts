import { describeWithMemberlist } from "../../support/gossip/memberlist-tests.ts";

describeWithMemberlist({ kind: "encrypted", profile: "lan", killsNodes: false });
