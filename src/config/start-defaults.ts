/**
 * How each way to start a node differs from the defaults in `settings.ts`, which a plain node has. Variables of the
 * operator win. `minio/translation.ts` adds what `cask server` derives from MinIO's flags and variables.
 * Compose and the Helm chart set their own variables, as an operator would.
 */
export const START_DEFAULTS = {
  /** `startNode()`, in tests of applications. */
  embedded: { CASK_BACKEND: "memory", CASK_HOST: "127.0.0.1", CASK_PORT: "0", CASK_GOSSIP_PORT: "0" },
  /** `cask start` without CASK_BASE_URL. */
  localOnly: { CASK_HOST: "127.0.0.1", CASK_GOSSIP_PROFILE: "local" },
  /** `cask start` with several nodes, or with neighbors. */
  localCluster: { CASK_WRITE_QUORUM: "2" },
  /** Every `cask server`. */
  server: {
    CASK_S3_API_PORT: "9000",
    CASK_PORT: "9001",
    CASK_ALLOWED_HOSTS: "*",
    CASK_S3_API_ORIGINS: "*",
    CASK_PUBLIC_METRICS: "none",
    CASK_MINIO_COMPAT: "hint",
    CASK_HISTORY_GIVES_WAY: "true",
  },
  /** `cask server` with several drives, or with other machines. */
  serverCluster: { CASK_WRITE_QUORUM: "2", CASK_NAMES_QUORUM: "majority" },
} as const;

/** The ports of a machine's first node. The main port of `cask server` is MinIO's 9001, in place of 8080. */
export const FIRST_PORTS = { CASK_PORT: 8080, CASK_S3_API_PORT: 9000, CASK_GOSSIP_PORT: 7946 } as const;
