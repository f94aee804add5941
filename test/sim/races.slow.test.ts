import { runRaces } from "../support/sim/races/run-races.ts";

const TIMEOUT_MS = 240_000;

/** Pairs in which one operation derives its write from something that the other changes. */
const CLOSE_RACES = [
  { pair: "CopyObject:onto-itself+PutObject,CopyObject:onto-itself+DeleteObject", state: "unversioned/public/private" },
  {
    pair: "PutObjectAcl:private+PutObject,PutObjectAcl:private+CompleteMultipartUpload",
    state: "versioned/public/plain",
  },
  { pair: "CopyObject:version+DeleteObject:version", state: "versioned/public/private" },
  { pair: "DeleteBucket+PutObject", state: "empty/deny" },
  { pair: "http:add-key+http:add-key", state: "policy" },
];

test.each(CLOSE_RACES)(
  "overlapping $pair ends as one of the serial orders",
  async (selection) => {
    const { problem, events } = await runRaces(1, { ...selection, racesCount: 6 });
    expect(problem).toBeNull();
    expect(events.get("overlap on cluster")).toBeGreaterThan(0);
  },
  TIMEOUT_MS,
);
