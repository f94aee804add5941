import { isDeepStrictEqual } from "node:util";
import type { Config } from "../../config/config.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { secretsOf } from "../../dht/node/settings.ts";
import { rootKeyOf } from "../../model/objects/backup-secret.ts";
import type { Parts } from "./contexts.ts";

/**
 * Returns a function that changes cluster secrets, keys, webhooks, CASK_STALE_READS and the rates of repair and
 * scrub to those that `read` returns. If `read` throws, it keeps the former ones, and logs and reports that.
 * `onChange` disconnects those who watch the dashboard: they may have lost the right to.
 */
export function settingsRenewal(parts: Parts, onChange: () => void) {
  const { config, rates, members, objectLayer, log } = parts;
  const { access, storedKeys, backupSeals, keysWorker, secrets, sessions } = parts.guards;
  let inUse = valuesOf(config);
  return (read: () => Config): void => {
    parts.refusedReloads.delete("settings");
    try {
      const now = read();
      objectLayer.objects.keySelector.renew(now.CASK_ENCRYPTION_KEYS);
      objectLayer.workers.find(({ name }) => name === "encryption")?.wake();
      const { CASK_REPAIR_RATE: repair, CASK_SCRUB_RATE: scrub } = now;
      rates.renew(now);
      parts.targets.renew(now.CASK_WEBHOOKS);
      objectLayer.replicator.staleReads = now.CASK_STALE_READS;
      log.info({}, `the limit is ${repair} bytes a second for repair, and ${scrub} for the scrub`);
      if (isDeepStrictEqual(valuesOf(now), inUse)) {
        log.info({}, "the secrets are unchanged");
        return;
      }
      if (config.CASK_GOSSIP_ENCRYPTION !== "true" && now.CASK_CLUSTER_SECRET !== config.CASK_CLUSTER_SECRET)
        throw new CaskError("BAD_CONFIG", "while gossip is not encrypted, only a restart changes CASK_CLUSTER_SECRET");
      inUse = valuesOf(now);
      members.renewSecrets(now);
      secrets.renew(secretsOf(now));
      access.renew(now.CASK_ACCESS_KEYS);
      storedKeys.renew({ configured: now.CASK_ACCESS_KEYS, secrets: secretsOf(now) });
      backupSeals.renew(now.CASK_ACCESS_KEYS);
      parts.backupHold.secret.renew({ secrets: secretsOf(now), rootKey: rootKeyOf(now) });
      keysWorker.wake();
      sessions.end();
      onChange();
      log.info({}, "reloaded the secrets");
    } catch (error) {
      parts.refusedReloads.set("settings", messageOf(error));
      log.error(
        { err: error },
        `could not reload settings from files, so the previous ones stay in use: ${messageOf(error)}`,
      );
    }
  };
}

function valuesOf(config: Config) {
  return [secretsOf(config), config.CASK_ACCESS_KEYS, config.CASK_ENCRYPTION_KEYS];
}
