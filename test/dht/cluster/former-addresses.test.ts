import { hasMoved, withoutFormerAddresses } from "../../../src/dht/cluster/former-addresses.ts";
import { knownMember, Membership } from "../../../src/dht/cluster/membership.ts";
import { parseNodeInfo } from "../../../src/dht/peer/protocol.ts";

function knownAt(baseUrl: string) {
  const member = knownMember({ nodeInfo: parseNodeInfo({ uuid: "b", base_url: baseUrl }), knownStore: "store" });
  return [member];
}

test.each([
  [undefined, false],
  ["http://a:9001", false],
  ["https://a:9001", false],
  ["http://a:9002", true],
  ["http://b:9001", true],
  ["", true],
])("a node at http://a:9001 that last ran at %j has moved: %s", (ownUrl, expected) => {
  expect(hasMoved(ownUrl, "http://a:9001")).toBe(expected);
});

test.each([
  ["http://given:9001", "http://given:9001"],
  ["http://given:9002", "http://given.invalid:9002"],
  ["https://10.0.0.2", "https://10.0.0.2.invalid"],
  ["http://[fd00::2]:9001", "http://fd00--2.invalid:9001"],
  ["http://host.invalid:9001", "http://host.invalid:9001"],
])("after a move, the member at %s is kept as %s", (before, after) => {
  expect(withoutFormerAddresses(knownAt(before), ["http://given:9001"])).toEqual(knownAt(after));
});

test("a neighbor's address for a member replaces only a former one", () => {
  const membership = new Membership(knownAt("http://old.invalid"), 0);
  for (const base_url of ["http://other.invalid", "http://new", "http://outdated"]) {
    membership.heardOf({ uuid: "b", base_url, store: "other", replication: 1 }, 0);
  }
  expect(membership.known()).toMatchObject([{ baseUrl: "http://new", store: "store" }]);
});
