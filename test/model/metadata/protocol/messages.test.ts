import type { Message } from "../../../../src/dht/peer/messages.ts";
import {
  ANNOUNCE_CHANGES,
  COMPARE_METADATA,
  DECIDE_CHANGE,
  QUERY_METADATA,
} from "../../../../src/model/metadata/protocol/messages.ts";
import { HEADER } from "../../../support/metadata/header.ts";
import { answer, OtherNode } from "../../../support/processes/other-node.ts";
import { collect } from "../../../support/storage/store-blob.ts";

const other = new OtherNode();
const COMPARED = { after: { bucket: "docs", name: "a" }, until: null, digest: "d" };
const QUERY = {
  member: "a",
  seen: {},
  lacksNames: true,
  kind: "file",
  ...{ bucket: "docs", prefix: "a", delimiter: "", from: "", limit: 1 },
} as const;
const CHANGE = { bucket: "docs", name: "a", expected: "absent", id: null, from: "a" };
const NAMES = { files: [], folders: [], next: null, last: "" };

/** Where the message goes, its kind, what it sends, what the node answers, and the result. */
test.each<[string, Message<unknown, unknown>, object, object, unknown]>([
  ["announce", ANNOUNCE_CHANGES, { from: "a", header: HEADER }, { seen: { s: 1 } }, { seen: { s: 1 } }],
  ["change-file", DECIDE_CHANGE, CHANGE, { copies: 2 }, 2],
  ["names", QUERY_METADATA, QUERY, NAMES, NAMES],
  ["compare-names", COMPARE_METADATA, COMPARED, { versions: null }, null],
])("the message for /local/%s/ returns the node's answer", async (path, message, request, json, result) => {
  const bodies: string[] = [];
  other.handler = async (req, res) => {
    bodies.push((await collect(req)).toString());
    answer(res, 200, {}, JSON.stringify(json));
  };
  expect(await other.peer().member.ask(message, request)).toEqual(result);
  expect(other.requests).toMatchObject([{ method: "POST", url: `/local/${path}/` }]);
  expect(bodies.map((text) => JSON.parse(text))).toEqual([request]);
});

test("an answer about names has at most 16 MiB", async () => {
  const ask = (size: number) => {
    other.handler = (_req, res) => answer(res, 200, {}, JSON.stringify(NAMES).padEnd(size));
    return other.peer().member.ask(QUERY_METADATA, QUERY);
  };
  expect(await ask(16 * 2 ** 20)).toEqual(NAMES);
  await expect(ask(16 * 2 ** 20 + 1)).rejects.toThrow("too long");
});
