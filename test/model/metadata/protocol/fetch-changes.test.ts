import type { ServerResponse } from "node:http";
import { PEER_STALL_TIMEOUT_MS } from "../../../../src/core/limits.ts";
import { FETCH_CHANGES } from "../../../../src/model/metadata/protocol/messages.ts";
import type { ChangesPart } from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { HEADER } from "../../../support/metadata/header.ts";
import { answer, error, OtherNode, UUID, until } from "../../../support/processes/other-node.ts";

const other = new OtherNode();
const request = { member: "this-node", seen: {}, wallMs: 0, lacksNames: false, header: HEADER };
const PART = `${JSON.stringify({ versions: [] })}\n`;

/** Begins a response without an end. */
function begin(res: ServerResponse): void {
  res.writeHead(200, { "x-cask-node": UUID }).write(PART);
}

async function count(parts: AsyncIterable<ChangesPart>, whenStored = async () => undefined as unknown) {
  let received = 0;
  for await (const _part of parts) {
    received++;
    await whenStored();
  }
  return received;
}

test("the list of changed names may take any time to store, but not to arrive", async () => {
  const clock = new ManualClock();
  let response: ServerResponse | undefined;
  other.handler = (_req, res) => {
    response = res;
    begin(res);
  };
  let stored = 0;
  const fetched = other.peer(clock).member.askInParts(FETCH_CHANGES, request, (parts) =>
    count(parts, async () => {
      await clock.advance(10 * PEER_STALL_TIMEOUT_MS); // a slow disk
      if (++stored === 1) response?.write(PART);
    }),
  );
  const late = expect(fetched).rejects.toMatchObject({ code: "PEER_SLOW" });
  await until(() => stored === 2);
  await clock.advance(PEER_STALL_TIMEOUT_MS);
  await late;
});

test("the list of changed names is complete, or an error", async () => {
  const fetched = () => other.peer().member.askInParts(FETCH_CHANGES, request, (parts) => count(parts));
  other.handler = (_req, res) => answer(res, 200, {}, PART.repeat(3));
  expect(await fetched()).toBe(3);
  other.handler = (_req, res) => error(res, 403, "FORBIDDEN");
  await expect(fetched()).rejects.toMatchObject({ code: "FORBIDDEN" });
  other.handler = (_req, res) => answer(res, 200, {}, `${PART}<html>`);
  await expect(fetched()).rejects.toMatchObject({ code: "PEER_FAILED" });
  other.handler = (_req, res) => {
    begin(res);
    setImmediate(() => res.destroy());
  };
  await expect(fetched()).rejects.toMatchObject({ code: "PEER_FAILED" });
});

const END = { seen: {}, purged: {}, wallMs: 7 };
const LAST_PART = `${JSON.stringify({ versions: [], end: END })}\n`;

async function endOf(parts: AsyncIterable<ChangesPart>) {
  for await (const { end } of parts) if (end) return end;
  throw new Error("no part has an end");
}

test("a reader that stops at the last part keeps its connection, although the response ends later", async () => {
  other.handler = (_req, res) => {
    begin(res);
    res.write(LAST_PART);
    setTimeout(() => res.end(), 20);
  };
  const peer = other.peer();
  expect(await peer.member.askInParts(FETCH_CHANGES, request, endOf)).toMatchObject(END);
  await new Promise(setImmediate); // the pool frees the connection in the next turn
  await peer.member.askInParts(FETCH_CHANGES, request, endOf);
  expect(new Set(other.requests.map(({ socket }) => socket)).size).toBe(1);
});

test("changes after the last part are an error", async () => {
  other.handler = (_req, res) => answer(res, 200, {}, LAST_PART + PART);
  await expect(other.peer().member.askInParts(FETCH_CHANGES, request, endOf)).rejects.toMatchObject({
    code: "PEER_FAILED",
  });
});

test("a line of the list of changes has at most 8 MiB", async () => {
  const fetched = (size: number) => {
    other.handler = (_req, res) => answer(res, 200, {}, `${'{"versions":[]}'.padEnd(size)}\n`);
    return other.peer().member.askInParts(FETCH_CHANGES, request, (parts) => count(parts));
  };
  expect(await fetched(8 * 2 ** 20)).toBe(1);
  await expect(fetched(9 * 2 ** 20)).rejects.toThrow("a line has more than");
});
