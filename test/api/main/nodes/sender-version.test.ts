import { assertSupportedSender } from "../../../../src/api/main/nodes/sender-version.ts";
import type { Member } from "../../../../src/dht/cluster/membership.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { nodeInfoOf } from "../../../support/gossip/node-infos.ts";

const memberOf = (uuid: string, version: string, isMet = true, more = {}) =>
  stub<Member>({ isMet, nodeInfo: nodeInfoOf(uuid, { version, start_nonce: "", gives_proof: undefined, ...more }) });

const PREVIOUS = memberOf("previous", "0.10.0");
const GO = memberOf("go", "unknown");
const OLD = memberOf("old", "0.9.0");
const UNMET = memberOf("unmet", "");
const SAVED = memberOf("saved", "0.10.0", false);
const UPGRADED = memberOf("upgraded", "0.11.0", true, { gives_proof: true });
const ALL = [PREVIOUS, GO, OLD, UNMET, SAVED, UPGRADED];
const REFUSAL = expect.objectContaining({ code: "DONT_KNOW" });

test("the version in a request outweighs the last known one", () => {
  expect(() => assertSupportedSender({ version: "0.11.0", uuid: "old" }, ALL)).not.toThrow();
  expect(() => assertSupportedSender({ version: "0.9.0", uuid: "previous" }, ALL)).toThrow(REFUSAL);
});

test("a member of 0.10 needs no version in its request", () => {
  expect(() => assertSupportedSender({ version: undefined, uuid: "previous" }, ALL)).not.toThrow();
});

test.each(["old", "unmet", "saved", "upgraded", "stranger", "go"])(
  "a request of %s without a version is refused",
  (uuid) => {
    expect(() => assertSupportedSender({ version: undefined, uuid }, ALL)).toThrow(REFUSAL);
  },
);

test("a request without sender or version is refused while any member may be too old", () => {
  const sender = { version: undefined, uuid: undefined };
  expect(() => assertSupportedSender(sender, [PREVIOUS, GO])).not.toThrow();
  expect(() => assertSupportedSender(sender, [PREVIOUS, OLD])).toThrow(REFUSAL);
  expect(() => assertSupportedSender(sender, [PREVIOUS, UNMET])).toThrow(REFUSAL);
});
