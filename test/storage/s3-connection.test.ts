import { S3_TIMING, S3Connection, type SendOptions } from "../../src/storage/s3/client.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { stub } from "../support/fakes/stub.ts";

function send(options: SendOptions, attempt: (signal: AbortSignal, clock: ManualClock) => Promise<unknown>) {
  const [clock, begunMs] = [new ManualClock(), [] as number[]];
  const traffic = { requests: { [options.kind]: 0 }, retries: 0, failures: 0, bytes_out: 0 };
  const place = { endpoint: "http://127.0.0.1:1", credentials: { accessKeyId: "a", secretAccessKey: "b" } };
  const connection = new S3Connection(stub({ place, timing: S3_TIMING, traffic, clock, random: { next: () => 0.25 } }));
  const sent = connection.send(options, (_client, signal) => {
    begunMs.push(clock.nowMs());
    return attempt(signal, clock);
  });
  return { clock, begunMs, traffic, failure: sent.catch((error: Error) => `${clock.nowMs()}: ${error.message}`) };
}

test.each([
  [500, [0, 150, 450, 1_050], 1],
  [403, [0], 0],
])("after the status %i, attempts begin at %j ms and are counted", async (httpStatusCode, times, failures) => {
  const onDoubt = jest.fn();
  const { clock, begunMs, traffic } = send({ kind: "write", bodyBytes: 10, onDoubt }, () =>
    Promise.reject({ $metadata: { httpStatusCode } }),
  );
  await clock.advance(5_000);
  expect([begunMs, clock.pendingTimers]).toEqual([times, 0]);
  expect(traffic).toEqual({
    requests: { write: times.length },
    retries: times.length - 1,
    failures,
    bytes_out: 10 * times.length,
  });
  expect(onDoubt).toHaveBeenCalledTimes(failures * times.length);
});

test.each<[SendOptions, number]>([
  [{ kind: "read" }, 2_400],
  [{ kind: "look" }, 2_400],
  [{ kind: "list" }, 10_000],
  [{ kind: "write", bodyBytes: 200_000 }, 11_000],
])("a request %j has %i ms", async (options, ms) => {
  const { clock, failure } = send({ ...options, attempts: 1 }, (signal, time) =>
    time.sleep(1e9, signal).catch(() => Promise.reject(new Error("aborted"))),
  );
  await clock.advance(60_000);
  expect(await failure).toBe(`${ms}: no response within ${ms} ms`);
});

test.each([
  [100, 0],
  [2_500, 1],
])("the caller can end a request after %i ms, during an attempt or a wait", async (ms, retries) => {
  const caller = new AbortController();
  const { clock, failure, traffic } = send({ kind: "read", signal: caller.signal }, (signal, time) =>
    time.sleep(1e9, signal),
  );
  await clock.advance(ms);
  caller.abort(new Error("enough"));
  await clock.advance(60_000);
  expect([await failure, traffic.retries]).toEqual([`${ms}: enough`, retries]);
});
