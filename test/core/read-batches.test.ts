import fs from "node:fs";
import "../../src/core/threads/read-thread-entry.ts";
import { SystemClock } from "../../src/core/async/clock.ts";
import { ReadThread, readBytes, readInThread } from "../../src/core/threads/read-thread.ts";
import type { BatchAnswer, ReadBatch } from "../../src/core/threads/read-thread-entry.ts";
import { answerEach, Thread } from "../../src/core/threads/thread.ts";
import { stub } from "../support/fakes/stub.ts";

jest.mock("../../src/core/threads/thread.ts", () => ({
  ...jest.requireActual("../../src/core/threads/thread.ts"),
  answerEach: jest.fn(),
}));
const program = jest.mocked(answerEach<ReadBatch, BatchAnswer>).mock.calls[0]![0];

afterEach(() => jest.restoreAllMocks());

test.each([
  [0.04, 32],
  [0.0625, 17],
  [0.5, 3],
  [1.5, 1],
])("at %d ms for each read, the thread does %i of a batch", (ms, done) => {
  const read = jest.spyOn(fs, "readSync").mockReturnValueOnce(1).mockReturnValue(2);
  jest.spyOn(SystemClock.prototype, "nowMs").mockImplementation(() => 8 + ms * read.mock.calls.length);
  const reads = Array(32).fill({ fd: -1, length: 2, position: 0 });
  expect(program({ reads, memory: Buffer.alloc(64) })).toEqual({ done, missing: [0] });
});

function setUp() {
  jest.spyOn(Thread.prototype, "isReady").mockReturnValue(true);
  const ask = jest.spyOn(Thread.prototype, "ask").mockResolvedValue({ done: 32, missing: [] });
  const thread = new ReadThread();
  /** Returns how many of the reads the thread has accepted. */
  const read = async (count: number, length = 1) => {
    const reads = Array.from({ length: count }, () => thread.read({ fd: -1 }, length, 0, count));
    await Promise.all(reads);
    return reads.filter(Boolean).length;
  };
  return { ask, read };
}

test.each([
  [4, 1, []],
  [5, 1, [5]],
  [34, 1, [32, 2]],
  [200, 1, [32, 32, 32, 32]],
  [10, 69_632, [4, 4, 2]],
  [5, 69_633, []],
])("%i concurrent reads of %i bytes form the batches %j", async (count, length, sizes) => {
  const { ask, read } = setUp();
  await read(count, length);
  expect(ask.mock.calls.map(([{ reads }]) => reads.length)).toEqual(sizes);
});

test("batching ends after 8 single reads", async () => {
  const { read } = setUp();
  await read(5);
  for (let i = 0; i < 8; i++) expect(await read(1)).toBe(1);
  expect(await read(1)).toBe(0);
});

test("1,000 reads bypass the thread after two slow batches in a row, and its memory is used again", async () => {
  const { ask, read } = setUp();
  for (const done of [4, 5, 4, 4]) {
    ask.mockResolvedValueOnce({ done, missing: [] });
    expect(await read(5)).toBe(5);
  }
  expect(await read(1_002)).toBe(2);
  expect(new Set(ask.mock.calls.map(([{ memory }]) => memory)).size).toBe(1);
});

test("the fifth concurrent read of the process is the first in a batch", async () => {
  const { ask } = setUp();
  readInThread();
  const handle = { read: async () => ({ bytesRead: 1 }) };
  await readBytes(stub(handle), 1, 0);
  await Promise.all([1, 2, 3, 4, 5, 6].map((position) => readBytes(stub(handle), 1, position)));
  expect(ask.mock.calls).toMatchObject([[{ reads: [{ position: 5 }, { position: 6 }] }]]);
});
