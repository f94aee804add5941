import { EventEmitter } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { measure } from "../../../src/api/serving/measure.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";

function setUp(closed: boolean) {
  const res = Object.assign(new EventEmitter(), { closed, writableFinished: !closed, statusCode: 200 });
  const counted: Array<{ status: string; seconds: number }> = [];
  let underWay = 0;
  const begin = () => {
    underWay++;
    return () => void underWay--;
  };
  const clock = new ManualClock();
  const metrics = {
    requests: {
      observe: ({ status }: { status: string }, seconds: number) => void counted.push({ status, seconds }),
    },
  };
  measure(
    { metrics, foreground: { begin }, clock, traffic: { note: () => undefined } } as never,
    "file",
    { method: "GET" } as IncomingMessage,
    res as unknown as ServerResponse,
  );
  return { res, counted, clock, underWay: () => underWay };
}

test("counts a request as active until its response has ended, then as completed", async () => {
  const { res, counted, clock, underWay } = setUp(false);
  await clock.advance(250);
  expect([counted, underWay()]).toEqual([[], 1]);
  res.emit("close");
  expect([counted, underWay()]).toEqual([[{ status: "200", seconds: 0.25 }], 0]);
});

test("counts a request as aborted, and no longer as active, if the client disconnects", () => {
  const { counted, underWay } = setUp(true);
  expect([counted, underWay()]).toEqual([[{ status: "cut", seconds: 0 }], 0]);
});

test.each([
  ["file", "PUT", "PUT", [[0]]],
  ["metrics", "PATCH", "other", []],
])("route %s: labels %s as %s, and counts only clients' requests as traffic", (route, asked, method, noted) => {
  const observe = jest.fn();
  const note = jest.fn();
  const foreground = { begin: () => () => undefined };
  measure(
    { metrics: { requests: { observe } }, foreground, clock: new ManualClock(), traffic: { note } } as never,
    route,
    { method: asked } as IncomingMessage,
    { closed: true, writableFinished: true, statusCode: 201 } as ServerResponse,
  );
  expect(observe.mock.calls).toEqual([[{ route, method, status: "201" }, 0]]);
  expect(note.mock.calls).toEqual(noted);
});
