import { EventEmitter } from "node:events";
import type { ServerResponse } from "node:http";
import { Viewers } from "../../../../src/api/console/dashboard/viewers.ts";

const BUFFERED_MAX_BYTES = 256 * 1024;
const VIEWERS_MAX_COUNT = 200;
class FakeResponse extends EventEmitter {
  writableLength = 0;
  readonly written: string[] = [];
  readonly writeHead = () => undefined;
  readonly flushHeaders = () => undefined;
  write(text: string): void {
    this.written.push(text);
  }
  destroy(): void {
    this.emit("close");
  }
}

function add(viewers: Viewers): FakeResponse {
  const res = new FakeResponse();
  viewers.add(res as unknown as ServerResponse);
  return res;
}

test("disconnects a viewer that does not read, and no other", () => {
  const viewers = new Viewers();
  const slow = add(viewers);
  const fast = add(viewers);
  slow.writableLength = BUFFERED_MAX_BYTES + 1;
  viewers.send("event");
  expect(slow.written).toEqual([]);
  expect(fast.written).toEqual(["event"]);
  expect(viewers.count).toBe(1);
});

test("refuses more viewers than it has room for, until one leaves", () => {
  const viewers = new Viewers();
  const [first] = Array.from({ length: VIEWERS_MAX_COUNT }, () => add(viewers));
  expect(() => add(viewers)).toThrow("use another node");
  first?.destroy();
  expect(() => add(viewers)).not.toThrow();
});

test("sends the headers at once, and keeps a viewer that is 256 KiB behind", () => {
  const viewers = new Viewers();
  const res = Object.assign(new FakeResponse(), { writableLength: 262_144, flushHeaders: jest.fn() });
  viewers.add(res as unknown as ServerResponse);
  viewers.send("event");
  expect(res.flushHeaders.mock.calls.length).toBe(1);
  expect(res.written).toEqual(["event"]);
});
