import { MIB } from "../../../src/core/limits.ts";
import { type ProcessStart, variablesForRestart } from "../../../src/server/launch/small-container.ts";

const START: ProcessStart = { argv: ["node", "cask.js", "server"], execArgv: [], env: {}, hasChannel: false };

test("a server in a small container starts again only once, and the operator's variables win", () => {
  const given = { MALLOC_ARENA_MAX: "8", NODE_OPTIONS: "--v8-pool-size=3", CASK_PORT: "1" };
  const env = variablesForRestart({ ...START, env: given }, 200 * MIB)!;
  expect(env).toMatchObject({ ...given, NODE_OPTIONS: expect.stringMatching(/semi-space.* --v8-pool-size=3$/) });
  expect(variablesForRestart({ ...START, env }, 200 * MIB)).toBeNull();
});

test("a server with 1 GiB does not start again", () => {
  expect(variablesForRestart(START, 1_024 * MIB)).toBeNull();
});

test.each<[string, Partial<ProcessStart>]>([
  ["flags of Node.js", { execArgv: ["--env-file=settings"] }],
  ["a channel to its parent", { hasChannel: true }],
  ["an inherited file", { env: { MINIO_ROOT_PASSWORD_FILE: "/dev/fd/63" } }],
])("a server with %s does not start again", (_what, start) => {
  expect(variablesForRestart({ ...START, ...start }, 200 * MIB)).toBeNull();
});
