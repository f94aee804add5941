import { loadConfig } from "../../src/config/config.ts";

test.each(["6M", "6 M", "1Y6M", "6M2d"])("the duration %s is refused, because M may mean months", (value) => {
  expect(() => loadConfig({ CASK_REPAIR_GRACE: value })).toThrow("CASK_REPAIR_GRACE: expected seconds, or a time");
});

test.each(["6m", "6MIN", "6MS", "6D", "6"])("the duration %s is accepted without a warning", (value) => {
  expect(loadConfig({ CASK_REPAIR_GRACE: value }).warnings).toEqual([]);
});

describe.each(["CASK_FILES_KEEP", "CASK_EVENTS_KEEP"] as const)("%s", (name) => {
  test.each(["30", "0.5", "6M", "6 M", "1Y6M", "6M2d", "1d12", "101y"])("refuses %s", (value) => {
    expect(() => loadConfig({ [name]: value })).toThrow(`${name}: expected 0, or a time with a clear unit`);
  });

  test.each([
    ["0", 0],
    ["30s", 30_000],
    ["6m", 360_000],
    ["1D", 86_400_000],
  ])("accepts %s", (value, ms) => {
    expect(loadConfig({ [name]: value }).config[name]).toBe(ms);
  });
});

test.each([
  ["CASK_FILES_KEEP", "12m", "12 minutes"],
  ["CASK_FILES_KEEP", "0", "0 seconds"],
  ["CASK_FILES_KEEP", "36h", "1 day 12 hours"],
  ["CASK_AAE_INTERVAL", "0.05", "50 milliseconds"],
  ["CASK_BACKUP", "/backup every=12m keep=1d,12m", "every 12 minutes; keeps 1 day, 12 months"],
])("%s=%s is shown as %j", (name, value, inWords) => {
  const { shown } = loadConfig({ [name]: value }).config;
  expect(shown.find((setting) => setting.name === name)).toMatchObject({ value, inWords });
});
