import { resolve } from "node:path";
import type { Environment } from "../../../src/config/config.ts";
import { loadEnvFile } from "../../../src/config/env-file.ts";
import { startCommandsOf } from "../../../src/server/launch/start-commands.ts";

const FILES = ["env/node0", "env/node1", "env/node2"];

/** Plans the nodes as their files describe them, with `changes` for each. */
function commandsWith(changes: Environment, env: Environment = {}, places = FILES) {
  const planned = places.map((file) => ({ ...loadEnvFile(file).env, ...changes }));
  return startCommandsOf({ places, planned, env, program: resolve("dist/main.js") });
}

test("the command of a node is that of its file", () => {
  expect(commandsWith({})["http://127.0.0.1:8082"]).toMatch(/^cd .* && [^=]+ --env-file=env\/node2 dist\/main.js$/);
});

test("it has the ports that have moved, and the settings of the shell", () => {
  const shell = { CASK_KEEP_FREE: "10 MiB" };
  const command = commandsWith({ CASK_S3_API_PORT: "9005", ...shell }, shell)["http://127.0.0.1:8082"];
  expect(command).toContain("&& CASK_S3_API_PORT=9005 CASK_KEEP_FREE='10 MiB' ");
});

test.each(["CASK_ACCESS_KEYS", "CASK_CLUSTER_SECRET", "CASK_ENCRYPTION_KEYS"])(
  "there is none with %s in the shell",
  (name) => {
    expect(commandsWith({ [name]: "a-secret" }, { [name]: "a-secret" })).toEqual({});
  },
);

test("it has the file of a secret, but no variable of the CLI", () => {
  const shell = { CASK_TOKEN: "a-secret", CASK_URL: "http://me:a-secret@host", CASK_ACCESS_KEYS_FILE: "keys" };
  const command = commandsWith(shell, shell)["http://127.0.0.1:8082"];
  expect(command).toContain("CASK_ACCESS_KEYS_FILE=keys ");
  expect(command).not.toContain("a-secret");
});

test("there is none if a node that starts alone would look for another cluster secret", () => {
  expect(commandsWith({}, {}, FILES.slice(1))).toEqual({});
});
