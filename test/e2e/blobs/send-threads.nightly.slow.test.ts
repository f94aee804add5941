import { stressDownloads } from "../../support/send-threads/stress.ts";

jest.setTimeout(180_000);

const onLinux = process.platform === "linux" ? describe : describe.skip;
if (process.platform !== "linux") console.warn("skipped the tests of send threads: they run only on Linux");

onLinux("with resets, stalls, pipelining, dying threads and uploads", () => {
  test("one does if sockets may close while they are lent", async () => {
    const { faults } = await stressDownloads({ downloadCount: 20_000, seed: 1, closesLentSockets: true });
    expect(faults).toContainEqual(expect.stringMatching(/wrong bytes|corrupt|Parse Error|fetch failed/));
  });
});
