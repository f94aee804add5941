import { chooseSettings } from "../../../src/cli/backup/restoring/choose-settings.ts";
import type { LifecycleRule } from "../../../src/model/buckets/lifecycle-rules.ts";
import { type BucketSettings, DEFAULTS } from "../../../src/model/buckets/settings.ts";

type Settings = Partial<BucketSettings>;

const NOW_MS = 100_000;
const rule = (id: string, action: Partial<LifecycleRule>): LifecycleRule => ({
  id,
  isEnabled: true,
  form: "filter",
  ...action,
});
const TIDY = rule("tidy", { uploadDays: 7 });
const YEARLY = rule("yearly", { days: 365 });
const HOSTILE = rule("hostile", { days: 1 });
const LOCKED: Settings = { versioning: "Enabled", objectLock: { byDefault: { mode: "COMPLIANCE", years: 50 } } };

/** The bucket is the saved one, and has 100 bytes that are 100 seconds old. */
function choose(present: Settings, saved: Settings, options: { replace: boolean; isPartial?: boolean }) {
  const content = { bytes: 100, hasVersions: true, oldest: { name: "a", modifiedMs: 0 } };
  const bucket = { name: "docs", hasSettings: true, settings: { ...DEFAULTS, ...present }, ...content };
  return chooseSettings(bucket, { ...DEFAULTS, ...saved }, { ...options, nowMs: NOW_MS, onNote: jest.fn() });
}

describe.each<{ what: string; present: Settings; saved: Settings; chosen: Settings }>([
  {
    what: "a lifecycle rule in place of a harmless one",
    present: { lifecycle: { rules: [HOSTILE] } },
    saved: { lifecycle: { rules: [TIDY] } },
    chosen: { lifecycle: { rules: [TIDY] } },
  },
  {
    what: "a lifecycle rule in place of one that could delete objects",
    present: { lifecycle: { rules: [HOSTILE] } },
    saved: { lifecycle: { rules: [YEARLY] } },
    chosen: {},
  },
  {
    what: "a lifecycle rule beside a saved one",
    present: { lifecycle: { rules: [YEARLY, HOSTILE] } },
    saved: { lifecycle: { rules: [YEARLY] } },
    chosen: { lifecycle: { rules: [YEARLY] } },
  },
  { what: "a ttl in place of one that is due", present: { ttlSeconds: 500 }, saved: { ttlSeconds: 50 }, chosen: {} },
  { what: "a max_bytes in place of an exceeded one", present: { maxBytes: 1 }, saved: { maxBytes: 50 }, chosen: {} },
  { what: "a default retention", present: LOCKED, saved: {}, chosen: { versioning: "Enabled", objectLock: {} } },
  {
    what: "a keep period",
    present: { keep: { seconds: 0, sinceMs: 5 } },
    saved: {},
    chosen: { keep: { seconds: null, sinceMs: NOW_MS } },
  },
])("$what", ({ present, saved, chosen }) => {
  test("is removed by --replace, whose repetition changes nothing", () => {
    expect(choose(present, saved, { replace: true })).toEqual({ ...DEFAULTS, ...chosen });
    expect(choose(chosen, saved, { replace: true })).toBeNull();
  });

  test("stays without --replace, and in the restore of a prefix", () => {
    expect(choose(present, saved, { replace: false })).toBeNull();
    expect(choose(present, saved, { replace: true, isPartial: true })).toBeNull();
  });
});
