import { Access } from "../../api/access/access.ts";
import { AdminSessions } from "../../api/access/admin-sessions.ts";
import { BrowserCheck } from "../../api/access/browser-check.ts";
import { Logins } from "../../api/access/logins.ts";
import { Proxies } from "../../api/access/proxies.ts";
import { SecretCheck } from "../../api/access/secret-check.ts";
import { TemporaryCredentials } from "../../api/access/temporary-credentials.ts";
import { WebIdentities, type WebIdentitiesOptions } from "../../api/access/web-identity.ts";
import { BackupSeals } from "../../api/serving/backup-seals.ts";
import { Worker } from "../../core/async/worker.ts";
import { secretsOf } from "../../dht/node/settings.ts";
import { BucketStatements } from "../../model/buckets/bucket-statements.ts";
import { Logouts } from "../../model/iam/logouts.ts";
import { LEASE_MS, StoredKeys } from "../../model/iam/stored-keys.ts";
import { StoredPolicies } from "../../model/iam/stored-policies.ts";
import type { NodeParts } from "./parts.ts";

/** The parts that decide who may do what. */
export function buildAccess(parts: NodeParts, onKeyRevoked: () => void) {
  const { config, replicas, members, metastore, objectLayer, machine, clock, random, log } = parts;
  const { replicator } = objectLayer;
  const services = { clock, random, log };
  const secrets = new SecretCheck(secretsOf(config));
  const sessions = new AdminSessions({ uuid: replicas.identity.uuid, random, clock });
  const browsers = new BrowserCheck({ baseUrl: config.CASK_BASE_URL, allowedHosts: config.CASK_ALLOWED_HOSTS });
  const { CASK_ACCESS_KEYS: keys, CASK_CACHE_SPACES: cacheSpaces } = config;
  const closedBecause = () => members.cluster.keyComparison.closedBecause;
  const stored = new StoredKeys({
    ...services,
    metastore,
    replicator,
    view: () => members.cluster.view(),
    configured: keys,
    secrets: secretsOf(config),
    formerSecrets: machine.drive?.attributes.formerSecrets ?? config.formerSecrets,
    onKeyRevoked,
  });
  parts.wiring.connect("storedKeys", stored);
  const buckets = new BucketStatements({ ...services, buckets: objectLayer.objects.buckets, replicator });
  const policies = new StoredPolicies(stored);
  const webIdentities = webIdentitiesOf(config, { ...services, stored, policies });
  const access = new Access({
    policies,
    buckets,
    deleted: objectLayer.objects.buckets.deleted,
    hasTlsProxy: config.CASK_TLS_PROXY,
    proxies: new Proxies(config.CASK_TRUSTED_PROXIES, log),
    keys,
    stored,
    cacheSpaces,
    browsers,
    secrets,
    sessions,
    isAudited: Boolean(config.CASK_AUDIT_LOG),
    closedBecause,
  });
  return {
    secrets,
    sessions,
    browsers,
    storedKeys: stored,
    backupSeals: new BackupSeals({
      ...services,
      stored,
      keyring: objectLayer.objects.keyring,
      configured: keys,
      isSecretGenerated: machine.drive?.attributes.isSecretGenerated === true,
    }),
    policies,
    webIdentities,
    temporary: new TemporaryCredentials({ ...services, access, stored, webDigest: webIdentities?.digest }),
    keysWorker: new Worker({ ...services, name: "keys", intervalMs: LEASE_MS / 4, step: () => stored.step() }),
    access,
    logins: new Logins({
      access,
      random,
      clock,
      logouts: new Logouts({ metastore, replicator }, replicas.identity.uuid),
    }),
  };
}

function webIdentitiesOf(config: NodeParts["config"], parts: Omit<WebIdentitiesOptions, "settings">) {
  const { CASK_OPENID_URL: url, CASK_OPENID_AUDIENCE: audience, CASK_OPENID_ACCEPT_AZP: acceptsAzp } = config;
  if (!url || !audience) return null;
  const settings = { url, audience, claim: config.CASK_OPENID_CLAIM, rules: config.CASK_OPENID_RULES };
  return new WebIdentities({ ...parts, acceptsAzp, settings });
}
