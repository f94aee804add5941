import type { Header } from "../../../src/model/metadata/protocol/replication-protocol.ts";

/** The header of a node that knows no other one. */
export const HEADER: Header = {
  life: "life",
  quorum: 1,
  leastQuorum: 1,
  ballot: { number: 0, life: "" },
  roles: {},
  seats: {},
  isComplete: true,
  isSaved: true,
};
