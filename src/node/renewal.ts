import { isDeepStrictEqual } from "node:util";
import type { Access } from "../access/access.ts";
import type { AdminSessions } from "../access/admin-sessions.ts";
import type { SecretCheck } from "../access/secret-check.ts";
import type { Config } from "../config/config.ts";
import type { Worker } from "../core/async/worker.ts";
import { CaskError, messageOf } from "../core/errors.ts";
import type { Logger } from "../core/log.ts";
import type { StoredKeys } from "../iam/stored-keys.ts";
import type { Replicator } from "../metadata/replication/replicator.ts";
import type { Targets } from "../notifications/targets.ts";
import type { AntiEntropy } from "../repair/anti-entropy.ts";
import { type Members, secretsOf } from "./members.ts";

export interface Renewed {
  readonly config: Config;
  readonly antiEntropy: Pick<AntiEntropy, "changeRates">;
  readonly members: Pick<Members, "renewSecrets">;
  readonly replicator: Pick<Replicator, "staleReads">;
  readonly access: Pick<Access, "renew">;
  readonly storedKeys: Pick<StoredKeys, "renew">;
  readonly targets: Pick<Targets, "renew">;
  readonly renewEncryption: (keys: Config["CASK_ENCRYPTION_KEYS"]) => void;
  readonly encryptionWorker?: Pick<Worker, "wake"> | undefined;
  readonly keysWorker: Pick<Worker, "wake">;
  readonly secrets: Pick<SecretCheck, "renew">;
  readonly sessions: Pick<AdminSessions, "end">;
  /** Disconnects those who watch the dashboard: they may have lost the right to. */
  readonly onChange: () => void;
  readonly log: Logger;
}

/**
 * Returns a function that changes cluster secrets, keys, webhooks, CASK_STALE_READS and the rates of repair and
 * scrub to those that `read` returns. If `read` throws, it logs that and keeps the former ones.
 */
export function settingsRenewal(parts: Renewed) {
  const { config, antiEntropy, members, access, storedKeys, keysWorker, secrets, sessions, onChange, log } = parts;
  let inUse = valuesOf(config);
  return (read: () => Config): void => {
    try {
      const now = read();
      parts.renewEncryption(now.CASK_ENCRYPTION_KEYS);
      parts.encryptionWorker?.wake();
      const { CASK_REPAIR_RATE: repair, CASK_SCRUB_RATE: scrub } = now;
      antiEntropy.changeRates({ repair, scrub });
      parts.targets.renew(now.CASK_WEBHOOKS);
      parts.replicator.staleReads = now.CASK_STALE_READS;
      log.info({}, `the limit is ${repair} bytes a second for repair, and ${scrub} for the scrub`);
      if (isDeepStrictEqual(valuesOf(now), inUse)) {
        log.info({}, "the secrets are still the same");
        return;
      }
      if (config.CASK_GOSSIP_ENCRYPTION !== "true" && now.CASK_CLUSTER_SECRET !== config.CASK_CLUSTER_SECRET)
        throw new CaskError("BAD_CONFIG", "while gossip is not encrypted, only a restart changes CASK_CLUSTER_SECRET");
      inUse = valuesOf(now);
      members.renewSecrets(now);
      secrets.renew(secretsOf(now));
      access.renew(now.CASK_ACCESS_KEYS);
      storedKeys.renew({ configured: now.CASK_ACCESS_KEYS, secrets: secretsOf(now) });
      keysWorker.wake();
      sessions.end();
      onChange();
      log.info({}, "reloaded the secrets");
    } catch (error) {
      log.error({ err: error }, `could not reload settings from files, and keeps the former ones: ${messageOf(error)}`);
    }
  };
}

function valuesOf(config: Config) {
  return [secretsOf(config), config.CASK_ACCESS_KEYS, config.CASK_ENCRYPTION_KEYS];
}
