import { once } from "node:events";
import { type AddressInfo, connect, createServer, Socket } from "node:net";
import type { SendAnswer } from "../../../../src/api/http/transfer/send-thread-entry.ts";
import { SendThreads, START_RETRY_MS } from "../../../../src/api/http/transfer/send-threads.ts";
import { canDelayClosing } from "../../../../src/api/http/transfer/socket-loan.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { MIB } from "../../../../src/core/limits.ts";
import type { FileExtent } from "../../../../src/dht/replica/file-chunks.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { stub } from "../../../support/fakes/stub.ts";

const FILE: FileExtent["file"] = {
  key: keyOfBytes(Buffer.from("a large blob")),
  sizeBytes: 2 * MIB,
  fingerprints: new Uint8Array(),
  borrow: (use) => use(-1),
};
const RANGE = { start: 0, end: FILE.sizeBytes - 1 };

let client: Socket;
let socket: Socket;

beforeEach(async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  [[socket]] = await Promise.all([once(server, "connection"), once(client, "connect")]);
  server.close();
});

afterEach(() => {
  jest.restoreAllMocks();
  client.destroy();
  socket.destroy();
});

function threadThatAnswers(answer: SendAnswer) {
  return { ask: async () => answer, isReady: () => true, hasDied: false, failure: undefined };
}

function oneThread(newThread: ConstructorParameters<typeof SendThreads>[1]) {
  const clock = new ManualClock();
  const warn = jest.fn();
  const threads = new SendThreads(clock, newThread);
  threads.allow(1, stub({ warn }));
  return { threads, clock, warn };
}

test("this Node.js lets a loan delay the closing of a socket", () => {
  expect(canDelayClosing()).toBe(true);
});

const onLinux = process.platform === "linux" ? describe : describe.skip;
if (process.platform !== "linux") console.warn("skipped the tests of send threads: they run only on Linux");

onLinux("send threads", () => {
  test("are not used with a Node.js that closes sockets outside of _destroy", () => {
    jest.spyOn(Socket.prototype, "destroy").mockImplementationOnce(function (this: Socket) {
      (this as unknown as { _handle: { close(): void } })._handle.close();
      return this;
    });
    const { threads, warn } = oneThread(() => threadThatAnswers(null));
    expect(threads.canSendTo(socket)).toBe(false);
    expect(warn).toHaveBeenCalledWith({}, expect.stringContaining("the main thread sends all downloads"));
  });

  test("one that could not start is logged, and replaced after a pause", async () => {
    const lastByte = Uint8Array.of(1);
    const failed = { ...threadThatAnswers(null), isReady: () => false, failure: new Error("EMFILE") };
    const newThread = jest.fn().mockReturnValueOnce(failed).mockReturnValue(threadThatAnswers(lastByte));
    const { threads, clock, warn } = oneThread(newThread);
    for (let i = 0; i < 3; i++) expect((await threads.send(socket, FILE, RANGE)).nextBytes).toBeNull();
    expect(newThread).toHaveBeenCalledTimes(1);
    expect(warn.mock.calls).toEqual([[expect.anything(), expect.stringMatching(/could not start.*EMFILE/)]]);

    await clock.advance(START_RETRY_MS);

    expect((await threads.send(socket, FILE, RANGE)).nextBytes).toBe(lastByte);
  });

  test("a mismatch that one sees is logged, and its job counts as failed", async () => {
    const { threads, warn } = oneThread(() => threadThatAnswers("mismatch"));
    expect(await threads.send(socket, FILE, RANGE)).toEqual({ sentBytes: 0, nextBytes: null });
    expect(warn).toHaveBeenCalledWith({ key: FILE.key }, expect.stringContaining("damaged bytes"));
  });
});
