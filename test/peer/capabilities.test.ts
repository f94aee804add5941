import { type Capability, type Evidence, lacks } from "../../src/peer/capabilities.ts";
import type { Header } from "../../src/peer/replication-protocol.ts";

const BY_HEADER: Capability[] = ["retiredSeries", "learners", "notifications"];
const BY_VERSION: Capability[] = ["notifications", "bucketPolicies", "promptRepair"];
const ALL = [...new Set<Capability>(["versioning", ...BY_HEADER, ...BY_VERSION])];

const sent = (fields: Partial<Header>) => ({ header: fields as Header });

test.each<[Evidence, Capability[]]>([
  [{ header: undefined }, BY_HEADER],
  [sent({}), BY_HEADER],
  [sent({ answers: {} }), ["learners", "notifications"]],
  [sent({ answers: {}, hasEvents: true }), ["learners"]],
  [sent({ answers: {}, seats: {}, hasEvents: false }), ["notifications"]],
  [sent({ answers: {}, seats: {}, hasEvents: true }), []],
  [{ role: "older" }, ["versioning", "notifications"]],
  [{ role: "candidate" }, []],
  [{ role: "member" }, []],
  [{ version: "0.2.0+abc" }, BY_VERSION],
  [{ version: "0.3.9" }, BY_VERSION],
  [{ version: "0.4.0" }, []],
  [{ version: "0.30.0" }, []],
  [{ version: "10.3.0" }, []],
  [{ version: "" }, ["bucketPolicies"]],
  [{ version: "unknown" }, []],
])("a peer with %j lacks %j", (evidence, lacking) => {
  expect(ALL.filter((capability) => lacks(capability, evidence))).toEqual(lacking);
});
