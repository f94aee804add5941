import { CaskError } from "../../../src/core/errors.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { Forget } from "../../../src/dht/cluster/forget.ts";
import type { Member, MemberState } from "../../../src/dht/cluster/membership.ts";
import type { NodeInfo } from "../../../src/dht/peer/protocol.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

function setUp() {
  const members = new Map<string, Member>();
  const forgotten: string[] = [];
  const calls: string[] = [];
  const deaf = new Map<string, Error>();
  const add = (uuid: string, state: MemberState, said: Partial<NodeInfo> = {}) =>
    members.set(uuid, {
      nodeInfo: nodeInfoOf(uuid, said),
      state,
      stateSinceMs: 0,
      isMet: true,
      knownStore: "",
    });
  const forget = new Forget({
    cluster: {
      uuid: "self",
      baseUrl: "http://self",
      member: (uuid) => members.get(uuid),
      members: () => [...members.values()],
      hasForgotten: (uuid) => forgotten.includes(uuid),
      forget: async (uuid) => {
        forgotten.push(uuid);
        return members.delete(uuid);
      },
    },
    client: {
      forget: async (baseUrl, uuid) => {
        calls.push(`${baseUrl} ${uuid}`);
        const trouble = deaf.get(baseUrl);
        if (trouble) throw trouble;
      },
    },
    log: silentLogger(),
  });
  return { forget, add, forgotten, calls, deaf };
}

test("finds a member by the beginning of its UUID, if only one begins with it", () => {
  const { forget, add, forgotten } = setUp();
  for (const uuid of ["1b4e28ba", "1b4f", "node", "node1"]) add(uuid, "dead");
  forgotten.push("1b4e");
  expect(["1b4e2", "1b4f", "node", "1b4e", "self", "se", "unknown"].map((text) => forget.find(text))).toEqual([
    "1b4e28ba",
    "1b4f",
    "node",
    "1b4e",
    "self",
    "self",
    "unknown",
  ]);
  expect(() => forget.find("1b")).toThrow("1b4e28ba and 1b4f begin with 1b: give a longer prefix");
});

test("notifies each live member once, and returns the members that could not be notified with the reason", async () => {
  const { forget, add, forgotten, calls, deaf } = setUp();
  add("gone", "dead");
  add("b", "alive");
  add("c", "suspect");
  add("d", "alive");
  add("away", "left");
  add("go", "alive", { version: "unknown", start_nonce: "" });
  deaf.set("http://d:8080", new CaskError("PEER_FAILED", "answered 400: gone is alive"));
  const { told, notTold } = await forget.forget("gone", false);
  expect(told).toEqual(["http://self", "http://b:8080", "http://c:8080"]);
  expect(notTold).toEqual(
    expect.arrayContaining([
      { base_url: "http://d:8080", reason: "answered 400: gone is alive" },
      { base_url: "http://away:8080", reason: "it is left, and learns of the removal when it is back" },
    ]),
  );
  expect(notTold).toHaveLength(2);
  expect(forgotten).toEqual(["gone"]);
  expect(calls.sort()).toEqual(["http://b:8080 gone", "http://c:8080 gone", "http://d:8080 gone"]);
});

test("notifies the other members again when the request is repeated", async () => {
  const { forget, add, calls, deaf } = setUp();
  add("gone", "dead");
  add("b", "alive");
  deaf.set("http://b:8080", new Error("no answer"));
  expect((await forget.forget("gone", false)).notTold).toHaveLength(1);
  deaf.clear();
  expect((await forget.forget("gone", false)).notTold).toEqual([]);
  expect(calls).toHaveLength(2);
});

test("does not forward a removal that came from another node, and remembers it even for an unknown member", async () => {
  const { forget, add, forgotten, calls } = setUp();
  add("b", "alive");
  expect(await forget.forget("gone", true)).toEqual({ told: ["http://self"], notTold: [] });
  expect(forgotten).toEqual(["gone"]);
  expect(calls).toEqual([]);
});

test.each([
  ["a live member", "b", /b is alive: stop it first/],
  ["an unknown member", "nobody", /no member with that UUID/],
  ["this node", "self", /that is this node/],
])("refuses to remove %s", async (_name, uuid, message) => {
  const { forget, add, forgotten } = setUp();
  add("b", "alive");
  await expect(forget.forget(uuid, false)).rejects.toMatchObject({ code: "BAD_REQUEST" });
  await expect(forget.forget(uuid, false)).rejects.toThrow(message);
  expect(forgotten).toEqual([]);
});

test("refuses to remove a live member at the request of another node", async () => {
  const { forget, add, forgotten } = setUp();
  add("b", "suspect");
  await expect(forget.forget("b", true)).rejects.toMatchObject({ code: "BAD_REQUEST" });
  expect(forgotten).toEqual([]);
});

test("a removal is logged and forwarded only after it is saved", async () => {
  const log = spyLog();
  const client = { forget: jest.fn() };
  const { signal } = new AbortController();
  const cluster = {
    member: () => ({ state: "dead" }),
    members: () => [{ state: "alive", nodeInfo: nodeInfoOf("b") }],
    forget: jest.fn().mockRejectedValueOnce(new Error("full")),
  };
  const forget = new Forget(stub({ cluster, client, log }));
  await expect(forget.forget("gone", false)).rejects.toThrow("full");
  await forget.forget("gone", false, signal);
  expect(client.forget.mock.calls).toEqual([["http://b:8080", "gone", signal]]);
  expect(log.warn.mock.calls).toEqual([[{}, "removed member gone at an operator's request"]]);
});
