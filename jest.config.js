/** `.ci/run` sets this to the list of tests that may be skipped. Any other skipped test then fails the run. */
const allowedSkips = process.env.ALLOWED_SKIPS;

/** The file in which `.ci/run` collects what has failed. */
const failures = process.env.CI_FAILURES;

const inCi = {
  reporters: [
    "default",
    ["<rootDir>/test/support/skip-guard.ts", { allowedSkips, failures }],
    ...(failures ? [["<rootDir>/test/support/ci-failures.ts", { failures }]] : []),
  ],
  // Prints the time of every file.
  slowTestThreshold: 0,
};

// biome-ignore lint/style/noDefaultExport: jest requires it
export default {
  testEnvironment: "<rootDir>/test/support/jest-environment.ts",
  testEnvironmentOptions: { globalsCleanup: "off" },
  // The watch mode sees changes only below these.
  roots: ["<rootDir>/src", "<rootDir>/test"],
  testMatch: ["**/*.test.ts"],
  extensionsToTreatAsEsm: [],
  setupFiles: ["<rootDir>/test/support/erase-released.ts"],
  setupFilesAfterEnv: ["<rootDir>/test/support/equal-buffers.ts"],
  testTimeout: 60_000,
  maxWorkers: 2,
  transformIgnorePatterns: [
    "/node_modules/(?!@noble/|@exodus/|envalid/|client-zip/|content-disposition/|jose/|commander/|fast-check/|pure-rand/)",
  ],
  transform: {
    "^.+\\.ts$|/(@noble|@exodus|envalid|client-zip|content-disposition|jose|commander|fast-check|pure-rand)/.+\\.js$": [
      "@swc/jest",
      { jsc: { parser: { syntax: "typescript" }, target: "es2023" }, module: { type: "commonjs" } },
    ],
  },
  ...(allowedSkips && inCi),
};
