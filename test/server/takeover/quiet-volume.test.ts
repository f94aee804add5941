import { mkdirSync, utimesSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../../src/core/async/clock.ts";
import { untilQuiet } from "../../../src/server/takeover/quiet-volume.ts";
import { stub } from "../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const START_SECONDS = 1_700_000_000;

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test.each([
  { what: "stopped long ago", lastWrite: -3_600, laterWrites: [], waited: 0 },
  { what: "stopped 15 seconds ago", lastWrite: -15, laterWrites: [], waited: 60 },
  { what: "idles for three more minutes", lastWrite: -59, laterWrites: [1, 61, 121, 181], waited: 256 },
  { what: "had a clock that was an hour ahead", lastWrite: 3_600, laterWrites: [], waited: 75 },
])("waits $waited seconds for a MinIO that $what", async ({ lastWrite, laterWrites, waited }) => {
  const volume = await folders.make();
  const tmp = join(volume, ".minio.sys/tmp");
  mkdirSync(tmp, { recursive: true });
  const writeAt = (second: number) => utimesSync(tmp, START_SECONDS + second, START_SECONDS + second);
  writeAt(lastWrite);
  let seconds = 0;
  const clock = stub<Clock>({
    nowMs: () => 1_000 * seconds,
    wallMs: () => 1_000 * (START_SECONDS + seconds),
    async sleep(ms: number) {
      seconds += ms / 1_000;
      if (new Set<number>(laterWrites).has(seconds)) writeAt(seconds);
    },
  });
  await untilQuiet(volume, clock, new AbortController().signal);
  expect(seconds).toBe(waited);
});
