import { getEventListeners } from "node:events";
import { CaskError } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { BATCH_MAX_BYTES, BATCH_MAX_COUNT } from "../../../src/core/limits.ts";
import type { BatchItem } from "../../../src/dht/peer/batch-protocol.ts";
import { type Batch, Batches } from "../../../src/dht/peer/batches.ts";
import type { PutReceipt } from "../../../src/dht/peer/peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";

const BATCHES_CONCURRENCY = 4;
type Receipt = PutReceipt | CaskError;

const FEW = 4;
const WAIT_MS = 30;

interface Sent {
  readonly items: readonly BatchItem[];
  readonly signal: AbortSignal;
  readonly answer: (receipts?: readonly Receipt[]) => void;
  readonly fail: (error: Error) => void;
}

function setUp(fewCount = FEW, waitsForTurn = false) {
  const sent: Sent[] = [];
  const clock = new ManualClock();
  const node = { isSilent: true };
  const send = ({ take, signal }: Batch<BatchItem>) => {
    const items = take();
    const { promise, resolve, reject } = Promise.withResolvers<readonly Receipt[]>();
    const stored = items.map(({ bytes }): Receipt => ({ store: Buffer.from(bytes).toString(), outcome: "stored" }));
    sent.push({ items, signal, answer: (receipts = stored) => resolve(receipts), fail: reject });
    return promise;
  };
  const batches = new Batches<BatchItem, PutReceipt>({
    send,
    bytesOf: ({ bytes }) => bytes.length,
    fewCount,
    concurrency: BATCHES_CONCURRENCY,
    isSilent: () => node.isSilent,
    waitsForTurn,
    waitLimit: { clock, ms: WAIT_MS },
  });
  const put = (text: string, signal?: AbortSignal) => {
    const bytes = Buffer.from(text);
    const receipt = batches.add({ key: keyOfBytes(bytes), bytes }, signal);
    receipt.catch(() => undefined);
    return receipt;
  };
  const sizes = () => sent.map(({ items }) => items.length);
  return { sent, put, sizes, clock, node };
}

const turns = () => new Promise(setImmediate);

test("sends a few items separately and in parallel, and batches those that arrive meanwhile", async () => {
  const { sent, put, sizes } = setUp();
  const receipts = Array.from({ length: FEW + 5 }, (_, i) => put(`blob ${i}`));
  expect(sizes()).toEqual(Array.from({ length: FEW }, () => 1));
  sent[1]?.answer();
  await turns();
  expect(sizes().at(-1)).toBe(5);
  for (const each of sent) each.answer();
  expect((await Promise.all(receipts)).map(({ store }) => store)).toEqual(receipts.map((_, i) => `blob ${i}`));
});

test("can join the items of one turn of the event loop, without waiting for running batches", async () => {
  const { put, sizes } = setUp(FEW, true);
  for (const count of [3, 1, 2]) {
    for (let i = 0; i < count; i++) put("small");
    await turns();
  }
  expect(sizes()).toEqual([3, 1, 2]);
});

test("sends fewer items separately if fewer batches may be pending", async () => {
  const { put, sizes } = setUp(2);
  for (let i = 0; i < 5; i++) put(`blob ${i}`);
  expect(sizes()).toEqual([1, 1]);
});

test("sends the next batch when all earlier ones returned, and separate items again when only a few are left", async () => {
  const { sent, put, sizes } = setUp();
  const round = async (count: number) => {
    const begin = sent.length;
    const receipts = Array.from({ length: count }, (_, i) => put(`blob ${i}`));
    for (let i = begin; i < sent.length; i++) {
      sent[i]?.answer();
      await turns();
    }
    await Promise.all(receipts);
    return sizes().slice(begin);
  };
  expect(await round(24)).toEqual([1, 1, 1, 1, 20]);
  expect(await round(24)).toEqual([1, 23]);
  const rounds: number[][] = [];
  for (let i = 0; i < 8; i++) rounds.push(await round(3));
  expect(rounds[0]).toEqual([1, 2]);
  expect(rounds.at(-1)).toEqual([1, 1, 1]);
});

test("sends a full batch immediately, up to a maximum number of pending batches", async () => {
  const { sent, put, sizes } = setUp(0);
  put("first");
  for (let i = 0; i < BATCHES_CONCURRENCY * BATCH_MAX_COUNT - 1; i++) put("small");
  const full = Array.from({ length: BATCHES_CONCURRENCY - 1 }, () => BATCH_MAX_COUNT);
  expect(sizes()).toEqual([1, ...full]);
  put("small");
  expect(sizes()).toEqual([1, ...full]);
  sent[2]?.answer();
  await turns();
  expect(sizes()).toEqual([1, ...full, BATCH_MAX_COUNT]);
});

test("treats a batch as full by its bytes too, without counting aborted items", async () => {
  const { put, sizes } = setUp(0);
  put("first");
  const large = "x".repeat(BATCH_MAX_BYTES / 4);
  const controller = new AbortController();
  const one = put(large, controller.signal);
  for (let i = 0; i < 2; i++) put(large);
  controller.abort(new Error("enough"));
  await expect(one).rejects.toThrow("enough");
  await turns();
  put(large);
  expect(sizes()).toEqual([1, 3]);
  for (let i = 0; i < 3; i++) put(large);
  expect(sizes()).toEqual([1, 3]);
  put(large);
  expect(sizes()).toEqual([1, 3, 4]);
});

test("limits the number of items and bytes of a batch", async () => {
  const { sent, put, sizes } = setUp(0);
  put("first");
  const large = "x".repeat(BATCH_MAX_BYTES / 4 + 1);
  for (let i = 0; i < 5; i++) put(large);
  for (let i = 0; i < BATCH_MAX_COUNT; i++) put("small");
  for (let i = 0; i < sent.length; i++) {
    sent[i]?.answer();
    await turns();
  }
  expect(sizes()).toEqual([1, 3, BATCH_MAX_COUNT, 2]);
});

test("returns an error only for the rejected item, but for all items of a failed batch, and continues with the next one", async () => {
  const { sent, put } = setUp();
  const firsts = Array.from({ length: FEW }, () => put("first"));
  const one = put("one");
  const two = put("two");
  sent[0]?.answer();
  await turns();
  const three = put("three");
  sent.at(-1)?.answer([new CaskError("KEY_MISMATCH", "no"), { store: "s", outcome: "known" }]);
  await expect(one).rejects.toMatchObject({ code: "KEY_MISMATCH" });
  expect(await two).toEqual({ store: "s", outcome: "known" });
  await turns();
  sent.at(-1)?.fail(new Error("cut"));
  await expect(three).rejects.toThrow("cut");
  for (const each of sent) each.answer();
  await Promise.all(firsts);
});

test("rejects an aborted item immediately, and does not send it if it still waits", async () => {
  const { sent, put, sizes } = setUp();
  const controller = new AbortController();
  const under = put("under way", controller.signal);
  for (let i = 1; i < FEW; i++) put("first");
  const waiting = put("waiting", controller.signal);
  controller.abort(new Error("enough"));
  await expect(under).rejects.toThrow("enough");
  await expect(waiting).rejects.toThrow("enough");
  sent[0]?.answer();
  await turns();
  expect(sizes()).toHaveLength(FEW);
});

test("sends an item alone that is larger than a batch", async () => {
  const { sent, put, sizes } = setUp(0);
  for (const text of ["first", "small", "x".repeat(BATCH_MAX_BYTES + 1)]) put(text);
  expect(sizes()).toEqual([1, 1, 1]);
  expect(sent[2]?.items[0]?.bytes.length).toBe(BATCH_MAX_BYTES + 1);
});

test("does not count the bytes of items that were rejected with a slow node", async () => {
  const { sent, put, sizes } = setUp(0);
  const putTwo = () => Promise.all([put("first"), put("x".repeat(BATCH_MAX_BYTES - 1))]);
  const rejected = putTwo();
  sent[0]?.fail(new CaskError("PEER_SLOW", "slow"));
  await expect(rejected).rejects.toThrow("slow");
  void putTwo();
  expect(sizes()).toEqual([1, 1]);
});

test("lets items wait for a running batch only for a limited time, while further batches may run", async () => {
  const { sent, put, sizes, clock } = setUp(0);
  put("first");
  for (let i = 0; i < BATCHES_CONCURRENCY; i++) {
    put("one");
    await clock.advance(WAIT_MS - 1);
    put("two");
    expect(sizes()).toHaveLength(i + 1);
    await clock.advance(1);
  }
  expect(sizes()).toEqual([1, 2, 2, 2]);
  sent[0]?.answer();
  await turns();
  expect([sizes(), clock.pendingTimers]).toEqual([[1, 2, 2, 2, 2], 0]);
});

test("leaves out an item that is given up while its batch waits for the wire, and gives the others their own results", async () => {
  const wire = Promise.withResolvers<void>();
  const taken: string[] = [];
  const batches = new Batches<string, string>({
    send: async ({ take }) => {
      await wire.promise;
      taken.push(...take());
      return taken.map((item) => item.toUpperCase());
    },
    bytesOf: (item) => item.length,
    fewCount: 0,
    concurrency: 1,
    isSilent: () => false,
    waitsForTurn: true,
  });
  const leaving = new AbortController();
  const staying = new AbortController();
  const ends = Promise.allSettled([
    batches.add("a"),
    batches.add("b", leaving.signal),
    batches.add("c", staying.signal),
  ]);
  await turns();
  leaving.abort(new Error("enough"));
  wire.resolve();
  expect(await ends).toMatchObject([{ value: "A" }, { reason: { message: "enough" } }, { value: "C" }]);
  expect(taken).toEqual(["a", "c"]);
  expect(getEventListeners(staying.signal, "abort")).toEqual([]);
});

test("aborts a batch when the last of its callers has given up", async () => {
  const { sent, put } = setUp(0, true);
  const callers = [new AbortController(), new AbortController()];
  for (const { signal } of callers) put("blob", signal);
  await turns();
  const abortedAfterEach = callers.map((caller) => {
    caller.abort();
    return sent[0]?.signal.aborted;
  });
  expect(abortedAfterEach).toEqual([false, true]);
});

test("goes on with the queue if a batch times out while the node answers others", async () => {
  const { sent, put, node } = setUp(0);
  node.isSilent = false;
  put("first");
  const queued = put("queued");
  sent[0]?.fail(new CaskError("PEER_SLOW", "slow"));
  await turns();
  sent[1]?.answer();
  expect(await queued).toMatchObject({ store: "queued" });
});
