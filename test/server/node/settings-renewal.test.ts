import { loadConfig } from "../../../src/config/config.ts";
import { settingsRenewal } from "../../../src/server/node/renewal.ts";
import { stub } from "../../support/fakes/stub.ts";

const configOf = (more: object) => loadConfig({ CASK_CLUSTER_SECRET: "the first secret", ...more }).config;
const ALL = "members secrets access stored seals hold wake sessions viewers";

test.each([
  ["true", { CASK_CLUSTER_SECRET: "the second secret" }, ALL, "reloaded the secrets"],
  ["true", {}, "", "unchanged"],
  ["accept", { CASK_ACCESS_KEYS: "app:secret-of-app:read" }, ALL, "reloaded the secrets"],
  ["accept", { CASK_CLUSTER_SECRET: "the second secret" }, "", "only a restart"],
])(
  "with gossip encryption %s, the change %j reaches each part once or none",
  (CASK_GOSSIP_ENCRYPTION, change, reached, logged) => {
    const calls: string[] = [];
    const write = jest.fn();
    const note = (name: string) => () => calls.push(name);
    const renew = settingsRenewal(
      stub({
        config: configOf({ CASK_GOSSIP_ENCRYPTION }),
        objectLayer: { replicator: {}, objects: { keySelector: { renew: jest.fn() } }, workers: [] },
        refusedReloads: new Map(),
        targets: { renew: jest.fn() },
        rates: { renew: jest.fn() },
        members: { renewSecrets: note("members") },
        backupHold: { secret: { renew: note("hold") } },
        guards: {
          secrets: { renew: note("secrets") },
          access: { renew: note("access") },
          storedKeys: { renew: note("stored") },
          backupSeals: { renew: note("seals") },
          keysWorker: { wake: note("wake") },
          sessions: { end: note("sessions") },
        },
        log: { info: write, error: write },
      }),
      note("viewers"),
    );
    for (let i = 0; i < 2; i++) renew(() => configOf(change));
    expect(calls.join(" ")).toBe(reached);
    expect(write.mock.calls[1][1]).toContain(logged);
  },
);
