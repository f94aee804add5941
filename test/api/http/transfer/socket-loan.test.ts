import { once } from "node:events";
import fs, { fstatSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setImmediate as nextTurn } from "node:timers/promises";
import { TLSSocket } from "node:tls";
import { SocketLoan, writeBorrowed } from "../../../../src/api/http/transfer/socket-loan.ts";

let client: Socket;
let socket: Socket;

beforeEach(async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  client = connect((server.address() as AddressInfo).port, "127.0.0.1").on("error", () => undefined);
  [[socket]] = await Promise.all([once(server, "connection"), once(client, "connect")]);
  socket.on("error", () => undefined);
  server.close();
});

afterEach(() => {
  client.destroy();
  socket.destroy();
});

const lend = () => SocketLoan.tryBegin(socket) as SocketLoan;

/** Sets and clears the flag as a thread does around its system call. */
const beginWrite = ({ borrowed }: SocketLoan) => Atomics.or(borrowed.state, 0, 1);
const endWrite = ({ borrowed }: SocketLoan) => Atomics.and(borrowed.state, 0, ~1);

test("a recalled loan tells what was sent, and allows no further write, even during the next loan", async () => {
  const first = lend();
  writeBorrowed(first.borrowed, Buffer.from("one "));
  first.recall();
  expect(await first.ended).toBe(4);
  const second = lend();
  expect(() => writeBorrowed(first.borrowed, Buffer.from("late "))).toThrow("recalled");
  first.onBorrowerDone();
  await nextTurn();
  writeBorrowed(second.borrowed, Buffer.from("two"));
  socket.destroy();
  expect(() => writeBorrowed(second.borrowed, Buffer.from("late"))).toThrow("recalled");
  expect(await text(client)).toBe("one two");
});

test.each([
  ["is destroyed", () => socket.destroy()],
  ["is reset", () => socket.resetAndDestroy()],
  ["is reset by the client", () => client.resetAndDestroy()],
  ["is closed by the client", () => client.end()],
])("a socket that %s during a write keeps its descriptor until the thread has answered", async (_, end) => {
  const loan = lend();
  const { ino } = fstatSync(loan.borrowed.fd);
  const closed = new Promise((resolve) => socket.resume().on("close", resolve));
  beginWrite(loan);
  end();
  while (!socket.destroyed) await nextTurn();
  await nextTurn();
  expect(fstatSync(loan.borrowed.fd).ino).toBe(ino);
  endWrite(loan);
  loan.onBorrowerDone();
  await closed;
});

test("a recall during the system call waits for the thread, and counts the bytes of that write", async () => {
  const loan = lend();
  const { writeSync } = fs;
  const spy = jest.spyOn(fs, "writeSync").mockImplementationOnce((fd, bytes) => {
    loan.recall();
    return writeSync(fd, bytes);
  });
  expect(() => writeBorrowed(loan.borrowed, Buffer.from("one"))).toThrow("recalled");
  spy.mockRestore();
  loan.onBorrowerDone();
  expect(await loan.ended).toBe(3);
});

test("the connection is closed if the thread dies during a write", async () => {
  const loan = lend();
  beginWrite(loan);
  loan.onBorrowerDone();
  expect(socket.destroyed).toBe(true);
  expect(await text(client)).toBe("");
});

test("a write to a full socket returns at once", async () => {
  const loan = lend();
  const counts: number[] = [];
  while (counts.at(-1) !== 0) counts.push(writeBorrowed(loan.borrowed, Buffer.alloc(2 ** 20)));
  loan.onBorrowerDone();
  expect(await loan.ended).toBe(counts.reduce((sum, count) => sum + count));
});

test.each([
  ["is lent already", () => lend()],
  ["has buffered bytes", () => socket.cork() ?? socket.write("first")],
  ["has ended", () => socket.end()],
  ["is destroyed", () => socket.destroy()],
])("a socket that %s is not lent", (_, prepare) => {
  prepare();
  expect(lend()).toBeNull();
});

test("a TLS connection is not lent", () => {
  socket = new TLSSocket(socket, { isServer: true });
  expect(lend()).toBeNull();
});
