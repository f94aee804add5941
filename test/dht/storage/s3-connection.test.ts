import { HeadBucketCommand } from "@aws-sdk/client-s3";
import { S3_TIMING, S3Connection, type SendOptions } from "../../../src/dht/storage/s3/client.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";

function send(options: SendOptions, attempt: (signal: AbortSignal, clock: ManualClock) => Promise<unknown>) {
  const clock = new ManualClock();
  const begunMs: number[] = [];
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
  expect(begunMs).toEqual(times);
  expect(clock.pendingTimers).toBe(0);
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
  expect(await failure).toBe(`${ms}: enough`);
  expect(traffic.retries).toEqual(retries);
});

describe("the client", () => {
  function connectionTo(region?: string) {
    const place = {
      region,
      endpoint: "http://127.0.0.1:1",
      forcePathStyle: true,
      credentials: { accessKeyId: "a", secretAccessKey: "b" },
    };
    return new S3Connection(stub({ place, clock: new ManualClock(5_000) }));
  }

  test.each([
    [undefined, "us-east-1"],
    ["mars", "mars"],
  ])("for the region %s signs for %s, and does not retry by itself", async (given, region) => {
    const { config } = connectionTo(given).client;
    expect([await config.region(), await config.maxAttempts()]).toEqual([region, 1]);
  });

  test("learns the time of the server from responses that have one", async () => {
    const connection = connectionTo();
    const handle = jest.spyOn(connection.client.config.requestHandler, "handle");
    const times = [connection.serverNowMs()];
    for (const headers of [{ date: new Date(9_000).toUTCString() }, {}]) {
      handle.mockResolvedValue({ response: { statusCode: 200, headers } });
      await connection.client.send(new HeadBucketCommand({ Bucket: "b" }));
      times.push(connection.serverNowMs());
    }
    expect(times).toEqual([5_000, 9_000, 9_000]);
  });

  test("keeps up to 2,000 connections until it is closed, and has 3 s for a new one", async () => {
    const connection = connectionTo();
    const handler = stub<{
      handle(request: object, options: object): Promise<unknown>;
      httpHandlerConfigs(): object;
      destroy(): void;
    }>(connection.client.config.requestHandler);
    // The SDK reads its settings at the first request, even an aborted one.
    await expect(handler.handle({ protocol: "http:" }, { abortSignal: AbortSignal.abort() })).rejects.toThrow("abort");
    const agent = { maxSockets: 2_000, keepAlive: true };
    expect(handler.httpHandlerConfigs()).toMatchObject({
      connectionTimeout: 3_000,
      httpAgent: agent,
      httpsAgent: agent,
    });
    const destroy = jest.spyOn(handler, "destroy");
    connection.close();
    expect(destroy).toHaveBeenCalledTimes(1);
  });
});
