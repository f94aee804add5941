import { IncomingMessage } from "node:http";
import { Socket } from "node:net";
import * as fc from "fast-check";
import { JOIN_MAX_MS, joinTinyChunks, UNJOINED_COUNT } from "../../../../src/api/http/transfer/tiny-chunks.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";

function chunkedRequest(clock = new ManualClock()) {
  const req = new IncomingMessage(new Socket());
  req.headers = { "transfer-encoding": "chunked" };
  joinTinyChunks(req, clock);
  return req;
}

async function chunksOf(req: IncomingMessage): Promise<Buffer[]> {
  const chunks: Buffer[] = [];
  await new Promise((resolve) => req.on("data", (chunk) => chunks.push(chunk)).on("end", resolve));
  return chunks;
}

test("a body keeps its bytes, whatever the sizes of its chunks", async () => {
  const sizes = fc.array(fc.oneof(fc.integer({ min: 1, max: 9 }), fc.integer({ min: 500, max: 520 })), {
    maxLength: 300,
    size: "max",
  });
  const keepsBytes = async (lengths: number[]) => {
    const req = chunkedRequest();
    const sent = lengths.map((length, i) => Buffer.alloc(length, i));
    for (const chunk of [...sent, null]) req.push(chunk);
    expect(Buffer.concat(await chunksOf(req)).equals(Buffer.concat(sent))).toBe(true);
  };
  await fc.assert(fc.property(sizes, keepsBytes), { seed: 1 });
});

test("single bytes arrive in few chunks, and stop the sender once the stream is full", async () => {
  const req = chunkedRequest();
  let sentBytes = 1;
  while (req.push(Buffer.from("x")) && sentBytes < 1_000_000) sentBytes++;
  req.push(null);
  expect(sentBytes).toBeLessThan(2 * req.readableHighWaterMark);
  expect((await chunksOf(req)).length).toBeLessThan(UNJOINED_COUNT + sentBytes / 2_000);
});

test("the bytes of a slow client are passed on soon", async () => {
  const clock = new ManualClock();
  const req = chunkedRequest(clock);
  for (let i = 0; i <= UNJOINED_COUNT; i++) req.push(Buffer.from("x"));
  expect(req.readableLength).toBe(UNJOINED_COUNT);
  await clock.advance(JOIN_MAX_MS);
  expect(req.readableLength).toBe(UNJOINED_COUNT + 1);
});
