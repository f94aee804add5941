import { loadConfig } from "../../src/config/config.ts";

test.each(["CASK_FILES_KEEP", "CASK_EVENTS_KEEP", "CASK_READ_TIMEOUT"] as const)(
  "%s=6M means six minutes, with a warning",
  (name) => {
    const { config, warnings } = loadConfig({ [name]: "6M" });
    expect(config[name]).toBe(360_000);
    expect(warnings).toEqual([expect.stringContaining(`${name}=6M means 6 minutes`)]);
  },
);

test.each(["6 M", "1Y6M", "6M2d"])("the duration %s gives a warning", (value) => {
  expect(loadConfig({ CASK_FILES_KEEP: value }).warnings).toHaveLength(1);
});

test.each(["6m", "6MIN", "6MS", "6D", "6"])("the duration %s gives no warning", (value) => {
  expect(loadConfig({ CASK_FILES_KEEP: value }).warnings).toEqual([]);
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
