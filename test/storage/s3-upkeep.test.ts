import { keyOfBytes } from "../../src/core/key.ts";
import { SeededRandom } from "../../src/core/random.ts";
import { isRefusal, mayStillHappen } from "../../src/storage/s3/errors.ts";
import { S3Quarantine } from "../../src/storage/s3/quarantine.ts";
import { S3Uploads } from "../../src/storage/s3/upload.ts";
import { ManualClock, settle } from "../support/fakes/manual-clock.ts";
import { stub } from "../support/fakes/stub.ts";

const KEY = keyOfBytes(Buffer.from("a"));
const answered = (httpStatusCode: number, name = "") => ({ name, $metadata: { httpStatusCode } });

test("only clear refusals are not repeated, and only unclear failures may still take effect", () => {
  const statuses = [399, 400, 403, 408, 409, 425, 429, 499, 500, 501, 502, 503];
  expect(statuses.filter((status) => isRefusal(answered(status)))).toEqual([400, 403, 499]);
  expect(statuses.filter((status) => mayStillHappen(answered(status)))).toEqual([500, 502]);
  expect(
    [
      null,
      answered(400, "RequestTimeout"),
      answered(403, "RequestTimeTooSkewed"),
      { ...answered(400), $retryable: {} },
    ].filter(isRefusal),
  ).toEqual([]);
  expect([isRefusal({ name: "CredentialsProviderError" }), mayStillHappen(null)]).toEqual([true, true]);
});

describe("the quarantine", () => {
  function setUp(...existing: string[]) {
    const [names, clock, close] = [new Set(existing), new ManualClock(), jest.fn()];
    const put = jest.fn(async (name: string): Promise<unknown> => settle().then(() => names.add(name)));
    const objects = {
      listAll: () => [...names].map((name) => ({ name })),
      look: async (name: string) => names.has(name),
      copy: (_from: string, to: string) => put(to),
    };
    const layout = { keyOfQuarantined: (name: string) => (name === "kept" ? KEY : null), quarantined: () => "kept" };
    const open = async () => ({ sizeBytes: 1, close });
    return {
      names,
      clock,
      close,
      put,
      quarantine: new S3Quarantine(
        stub({ objects, layout, uploads: { put }, clock, random: new SeededRandom(1), open }),
      ),
    };
  }

  test("is found after a start, and counted at most once a minute", async () => {
    const { names, clock, quarantine } = setUp("kept", "foreign");
    await clock.advance(1_000);
    await quarantine.load();
    expect([await quarantine.holds(KEY), await quarantine.count()]).toEqual([true, 1]);
    names.clear();
    await clock.advance(59_999);
    expect([await quarantine.holds(KEY), await quarantine.count()]).toEqual([false, 1]);
    await clock.advance(1);
    expect(await quarantine.count()).toBe(0);
  });

  test.each([
    [5 * 2 ** 30, 0],
    [5 * 2 ** 30 + 1, 1],
  ])("gets %i bytes with %i downloads, and checks that they arrived", async (sizeBytes, downloads) => {
    const { close, put, quarantine } = setUp();
    put.mockResolvedValueOnce(null);
    await expect(quarantine.keep(KEY, "a", stub({ sizeBytes }))).rejects.toThrow("is missing");
    expect(close).toHaveBeenCalledTimes(downloads);
    expect(await quarantine.count()).toBe(0);
    await quarantine.keep(KEY, "a", stub({ sizeBytes }));
    expect([await quarantine.holds(KEY), await quarantine.count()]).toEqual([true, 1]);
  });
});

test("unfinished uploads are removed from all pages, but only below the prefix", async () => {
  const upload = (Key: string) => ({ Key, UploadId: "1" });
  const send = jest
    .fn()
    .mockResolvedValueOnce({
      Uploads: [upload("n/a"), upload("other")],
      IsTruncated: true,
      NextKeyMarker: "k",
      NextUploadIdMarker: "u",
    })
    .mockResolvedValueOnce({})
    .mockResolvedValueOnce({ Uploads: [upload("n/b")], NextKeyMarker: "l" })
    .mockRejectedValueOnce(answered(404));
  const abortSignal = new AbortController().signal;
  const connection = {
    send: (_kind: object, use: (client: object, signal: AbortSignal) => unknown) => use({ send }, abortSignal),
  };
  expect(await new S3Uploads(stub(connection), stub({})).removeStray("n/")).toBe(1);
  expect(send.mock.calls.map(([{ input }]) => input)).toEqual([
    { Prefix: "n/" },
    upload("n/a"),
    { Prefix: "n/", KeyMarker: "k", UploadIdMarker: "u" },
    upload("n/b"),
  ]);
  for (const [, options] of send.mock.calls) expect(options.abortSignal).toBe(abortSignal);
});
