import type { CleanedEnv, CleanedEnvAccessors } from "envalid";
import { KIB, PACKED_BLOB_MAX_BYTES } from "../core/limits.ts";
import { allInterfaces } from "../core/system/addresses.ts";
import { DEFAULT_POINTS } from "../dht/placement/ring.ts";
import * as v from "./validators.ts";

/** Catches a number whose unit was forgotten. */
const MEMORY_MIN_BYTES = 1_024 * KIB;

const hasNeighbors = ({ CASK_NEIGHBORS: list }: Record<string, unknown>) => Array.isArray(list) && list.length > 0;
const isOnS3 = ({ CASK_BACKEND: backend }: Record<string, unknown>) => backend === "s3";

/** Every environment variable of a node. Tests compare docs/settings.md with this table. */
export const SETTINGS = {
  CASK_PORT: v.httpPort({
    default: "8080",
    example: "8081",
    desc: "The main port, for the console and the HTTP API; 0 takes any free port",
  }),
  CASK_HOST: v.text({
    default: allInterfaces(),
    shown: "all interfaces",
    example: "127.0.0.1",
    desc: "Address to listen on",
  }),
  CASK_BASE_URL: v.url({
    shown: "http://localhost:PORT",
    example: "http://node0:8080",
    desc: "Address of this node for clients and other nodes; required with neighbors",
    requiredWhen: hasNeighbors,
  }),
  CASK_ALLOWED_HOSTS: v.hostNames({
    default: "",
    example: "files.example.com",
    desc: "Additional host names for browsers, CORS and virtual-hosted style; `*`: every `Host`, but no CORS",
  }),
  CASK_CONSOLE_URL: v.urlOrOff({
    shown: "the same host, at CASK_PORT",
    example: "https://cask.example.com",
    desc: "Where the S3 port redirects anonymous browsers; `off`: nowhere",
  }),
  CASK_TLS_PROXY: v.flag({
    default: "false",
    example: "true",
    desc: "All clients come through a proxy, whose `X-Forwarded-Proto` decides `aws:SecureTransport`",
  }),
  CASK_TRUSTED_PROXIES: v.networks({
    default: "",
    example: "10.0.0.5,172.16.0.0/12",
    desc: "Addresses or networks of the proxies whose `X-Forwarded-For` decides `aws:SourceIp`",
  }),
  CASK_PUBLIC_METRICS: v.choice(
    "main",
    "all",
    "none",
  )({
    default: "main",
    example: "none",
    desc: "Ports that show the metrics without a key: `main`, `none`, or `all`, which adds the S3 port",
  }),
  CASK_UUID: v.nodeId({
    shown: "generated",
    example: "node0",
    desc: "Permanent name of the node, unique in the cluster",
  }),
  CASK_WRITEABLE: v.flag({ default: "true", example: "false", desc: "`false`: serve blobs, but accept no uploads" }),
  CASK_BACKEND: v.choice(
    "disk",
    "memory",
    "s3",
  )({
    default: "disk",
    example: "memory",
    desc: "Where blobs are stored: `disk`, `s3`, or `memory`, which loses them on restart",
  }),
  CASK_DISK_BACKEND_ROOT: v.text({
    default: "data/node",
    example: "/var/lib/cask",
    desc: "Data folder of the disk backend; created if missing",
  }),
  CASK_STATE_DIR: v.text({
    shown: "the data folder",
    example: "/var/lib/cask-state",
    desc: "Folder for the node's UUID, member list and metadata database, and with S3 some checksums",
  }),
  CASK_NEIGHBORS: v.neighbors({
    default: "",
    example: "http://node1:8080",
    desc: "Base URLs or gossip addresses (host:port) of other nodes, separated by commas; one is enough",
  }),
  CASK_REPLICATION: v.replicasOrAll({
    shown: "3; alone 1",
    example: "4",
    desc: "Replicas of each blob; `all`: one on every node",
  }),
  CASK_WRITE_QUORUM: v.replicas({
    shown: "CASK_REPLICATION",
    example: "2",
    desc: "Replicas that must be durable before an upload succeeds; repair makes the others",
  }),
  CASK_NAMES_QUORUM: v.choice(
    "write-quorum",
    "majority",
  )({
    shown: "majority; write-quorum with CASK_COCKATIEL_PORT",
    example: "write-quorum",
    desc: "`majority`: writing an object also needs most of up to five voters, and replicas in two zones",
  }),
  CASK_MAX_REPLICATION: v.replicas({
    shown: "replication + 1 while there is room",
    example: "5",
    desc: "Replicas above this number are deleted; at least CASK_REPLICATION",
  }),
  CASK_CLUSTER_SECRET: v.secret({
    example: "A-LONG-SECRET",
    desc: "Shared by all nodes, at least 8 characters; required with neighbors or an old secret",
    requiredWhen: (values) => hasNeighbors(values) || values["CASK_CLUSTER_SECRET_OLD"] !== undefined,
    secret: true,
  }),
  CASK_CLUSTER_SECRET_OLD: v.secret({
    example: "THE-FORMER-SECRET",
    desc: "Also accepted while the secret is being changed",
    secret: true,
  }),
  CASK_HEARTBEAT_INTERVAL: v.seconds(0.1)({
    default: "5s",
    example: "10s",
    desc: "How often this node checks whether its state has changed and must be gossiped",
  }),
  CASK_AAE_INTERVAL: v.seconds(0)({
    default: "0s",
    example: "50ms",
    desc: "Pause between two blobs of the scrub. Any value but the default ends its rest",
  }),
  CASK_GOSSIP_PORT: v.portOrOff({
    default: "7946",
    example: "7947",
    desc: "The gossip port, UDP and TCP; 0 takes any free port; `off` for a node that stays alone",
  }),
  CASK_KEEP_FREE: v.bytes(0)({
    default: "1GiB",
    example: "20GB",
    desc: "Below this free space the node accepts no uploads",
  }),
  CASK_MAX_UPLOAD_SIZE: v.bytes(1)({
    default: "5GiB",
    example: "100GB",
    desc: "Largest upload in one request, and largest part. Copies through S3 may always have 5 GiB",
  }),
  CASK_MAX_PROCS: v.whole(1, 1024)({ shown: "8", example: "16", desc: "Threads that read and write files" }),
  CASK_SEND_THREADS: v.flag({
    default: "true",
    example: "false",
    desc: "Send large downloads from several threads. With false, the main thread sends them",
  }),
  CASK_READ_TIMEOUT: v.seconds(0.1)({ default: "30s", example: "2m", desc: "Timeout for clients that send nothing" }),
  CASK_WRITE_TIMEOUT: v.seconds(0.1)({
    default: "30s",
    example: "2m",
    desc: "Timeout for clients that accept nothing",
  }),
  CASK_SSL_CERT: v.text({
    example: "/etc/cask/cert.pem",
    desc: "Certificate chain (PEM), also CASK_SSL_CERTIFICATE; required with CASK_SSL_KEY",
    requiredWhen: (values) => values["CASK_SSL_KEY"] !== undefined,
  }),
  CASK_SSL_CERTIFICATE: v.text({ example: "/etc/cask/cert.pem", desc: "Alias of CASK_SSL_CERT" }),
  CASK_SSL_KEY: v.text({
    example: "/etc/cask/key.pem",
    desc: "Private key (PEM) of the certificate; required with CASK_SSL_CERT",
    requiredWhen: (values) => values["CASK_SSL_CERT"] !== undefined,
  }),
  CASK_SSL_CERTS_DIR: v.text({
    example: "/etc/cask/certs",
    desc: "Its subfolders hold `public.crt` and `private.key` for additional host names (SNI)",
  }),
  CASK_SSL_CA: v.certificates({
    example: "/etc/cask/ca.pem",
    desc: "CA certificates (PEM file or folder) to trust for all outgoing connections, besides the usual ones",
  }),
  CASK_VNODES: v.whole(
    1,
    4096,
  )({ default: String(DEFAULT_POINTS), example: "256", desc: "Virtual nodes on the ring: the weight of this node" }),
  CASK_ZONE: v.nodeId({
    example: "rack-1",
    desc: "Rack, room or site: replicas go to different zones, once all nodes have a zone",
  }),
  CASK_PLACEMENT: v.choice(
    "ring",
    "table",
  )({
    default: "ring",
    example: "table",
    desc: "How blobs are placed: `ring`, or `table`, which fills nodes evenly (see docs/cluster-reference.md)",
  }),
  CASK_LOG_LEVEL: v.choice(
    "trace",
    "debug",
    "info",
    "warn",
    "error",
    "fatal",
    "silent",
  )({
    default: "info",
    example: "debug",
    desc: "trace, debug, info, warn, error, fatal or silent",
  }),
  CASK_S3_BUCKET: v.text({
    example: "blobs",
    desc: "Existing bucket for CASK_BACKEND=s3, which requires it",
    requiredWhen: isOnS3,
  }),
  CASK_S3_ACCESS_KEY: v.text({
    shown: "found by the AWS SDK",
    example: "A-KEY-ID",
    desc: "Access key for the bucket; required with a secret key",
    requiredWhen: (values) => isOnS3(values) && values["CASK_S3_SECRET_KEY"] !== undefined,
    secret: true,
  }),
  CASK_S3_SECRET_KEY: v.text({
    shown: "found by the AWS SDK",
    example: "A-SECRET",
    desc: "Secret key for the bucket; required with an access key",
    requiredWhen: (values) => isOnS3(values) && values["CASK_S3_ACCESS_KEY"] !== undefined,
    secret: true,
  }),
  CASK_S3_REGION: v.text({ shown: "found by the AWS SDK", example: "eu-central-1", desc: "Region of the bucket" }),
  CASK_S3_ENDPOINT: v.url({ shown: "AWS", example: "http://s3:7070", desc: "S3 server, if it is not AWS" }),
  CASK_S3_PREFIX: v.prefix({
    default: "",
    shown: "the UUID",
    example: "staging/node0",
    desc: "Prefix of this node's objects; each node needs its own",
  }),
  CASK_S3_FORCE_PATH_STYLE: v.flag({
    default: "false",
    example: "true",
    desc: "Address the backend bucket in path style, not virtual-hosted style",
  }),
  CASK_GOSSIP_ENCRYPTION: v.choice(
    "true",
    "accept",
    "false",
  )({
    default: "true",
    example: "accept",
    desc: "Encrypt gossip; `accept` also reads plain text; `false` (for nodes of Go Cask) exposes the secret",
  }),
  CASK_GOSSIP_PROFILE: v.choice(
    "lan",
    "local",
    "wan",
  )({
    default: "lan",
    example: "wan",
    desc: "Timing of gossip: `lan`, `local` or `wan`; nodes of Go Cask use `local`",
  }),
  CASK_GOSSIP_ADVERTISE: v.hostPort({
    shown: "from the base URL",
    example: "10.0.0.1:7946",
    desc: "Gossip address for other nodes, if it differs from the bound one",
  }),
  CASK_RECONCILE_INTERVAL: v.seconds(0.1)({
    default: "60s",
    example: "5m",
    desc: "How often this node compares its blobs with other nodes",
  }),
  CASK_REPAIR_GRACE: v.period({
    default: "10m",
    example: "1h",
    desc: "Blobs of a node that is down for less than this are not copied elsewhere",
  }),
  CASK_REPAIR_RATE: v.rate({
    default: "20MB",
    example: "100MB",
    desc: "Bytes per second that repair may send",
  }),
  CASK_SCRUB_RATE: v.rate({
    default: "20MB",
    example: "5MB",
    desc: "Bytes per second that the scrub may read. Any value but the default ends its rest",
  }),
  CASK_TRIM_GRACE: v.period({
    default: "5m",
    example: "1h",
    desc: "Replicas are deleted only after the cluster was stable for this time",
  }),
  CASK_TRIM_DRY_RUN: v.flag({
    default: "false",
    example: "true",
    desc: "Log which over-replicated blobs would be deleted, without deleting them",
  }),
  CASK_INDEX: v.database({
    example: "postgres://cask:SECRET@db/cask",
    desc: "SQL database, or SQLite file, to which this node writes what it holds (see docs/sql-index.md)",
    secret: true,
  }),
  CASK_S3_API_PORT: v.port(0)({
    shown: "off",
    example: "9000",
    desc: "The S3 port; 0 takes any free port",
  }),
  CASK_S3_API_HOST: v.text({ shown: "CASK_HOST", example: "10.0.0.1", desc: "Address on which the S3 API listens" }),
  CASK_S3_API_REGION: v.region({
    default: "us-east-1",
    example: "eu-central-1",
    desc: "Region that the S3 API reports; clients may sign with any",
  }),
  CASK_S3_API_ORIGINS: v.origins({
    default: "",
    example: "https://*.example.com",
    desc: "Origins for S3 buckets without CORS rules, separated by commas; `*`: all, for signed requests",
  }),
  CASK_S3_API_PATH: v.path({
    default: "/",
    example: "/storage",
    desc: "Path prefix under which a proxy serves the S3 API (see docs/tls.md)",
  }),
  CASK_ENCRYPTION_KEYS: v.encryptionKeys({
    default: "",
    example: "MAKE/YOUR/OWN/KEY/WITH/OPENSSL/RAND/BASE/64=",
    desc: "Master keys of 32 bytes in Base64, the newest first, equal on all nodes (see docs/encryption.md)",
    secret: true,
  }),
  CASK_ENCRYPT_ALL: v.flag({
    shown: "refuses blobs beside a master key",
    example: "false",
    desc: "`false` allows plaintext blobs beside a master key. `true` on any node refuses them on all",
  }),
  CASK_MINIO_COMPAT: v.flagOrHint({
    default: "auto",
    example: "true",
    desc: "`true` drops leading slashes and upload ACLs like MinIO. `auto`, `hint`: only with data from MinIO",
  }),
  CASK_TAKEOVER_PARTIAL: v.flag({
    default: "false",
    example: "true",
    desc: "`true`: `cask server` leaves out what it can't copy from a MinIO volume, and lists it in a file",
  }),
  CASK_ENCRYPTED_DISKS: v.flag({
    default: "false",
    example: "true",
    desc: "`true` if all disks of this node are encrypted: SSE-S3 requests then need no master key",
  }),
  CASK_ACCESS_KEYS: v.accessKeys({
    default: "",
    example: "ci:A-SECRET:write:cache",
    desc: "Access keys: `NAME:SECRET:RIGHT,…`; without keys, everybody may read and write (see docs/access.md)",
    secret: true,
  }),
  CASK_ADMIN_KEY: v.adminKey({
    example: "ops@example.com:ANY-PASSWORD",
    desc: "An additional `admin` access key: `NAME:SECRET`. Its secret may have any characters",
    secret: true,
  }),
  CASK_BUCKETS: v.buckets({
    default: "",
    example: "uploads,site",
    desc: "Buckets that each start creates if they are missing, separated by commas",
  }),
  CASK_INITIAL_BUCKETS: v.buckets({
    default: "",
    example: "uploads,site",
    desc: "Like `CASK_BUCKETS`, but a bucket that was deleted stays deleted",
  }),
  CASK_PUBLIC_FOLDERS: v.publicFolders({
    default: "",
    example: "site,uploads/avatars",
    desc: "Buckets or prefixes that are public while they are listed here, separated by commas",
  }),
  CASK_INITIAL_PUBLIC_FOLDERS: v.publicFolders({
    default: "",
    example: "site:download",
    desc: "Like `CASK_PUBLIC_FOLDERS`, but applied only when a start creates the bucket",
  }),
  CASK_OPENID_URL: v.documentUrl({
    example: "https://login.example.com/.well-known/openid-configuration",
    desc: "Discovery document of the OIDC issuer whose tokens STS exchanges for temporary credentials",
  }),
  CASK_OPENID_AUDIENCE: v.text({
    example: "cask",
    desc: "What these tokens must have in `aud`; required with CASK_OPENID_URL",
  }),
  CASK_OPENID_ACCEPT_AZP: v.flag({
    default: "false",
    example: "true",
    desc: "Also accept tokens that have `CASK_OPENID_AUDIENCE` only in the claim `azp`, as MinIO does",
  }),
  CASK_OPENID_CLAIM: v.text({
    default: "policy",
    example: "groups",
    desc: "The claim of a token that names its policies",
  }),
  CASK_OPENID_RULES: v.subjectRules({
    default: "",
    example: "system:serviceaccount:shop:*=readonly",
    desc: "Policies by the subject of a token: `PATTERN=POLICY`, separated by commas",
  }),
  CASK_CACHE_SPACES: v.buckets({
    default: "cache-forks",
    example: "cache-forks,cache-guests",
    desc: "Buckets whose keys also read the common build cache, see docs/build-cache.md",
  }),
  CASK_FILES_KEEP: v.retention({
    default: "7d",
    example: "24h",
    desc: "How long deleted and overwritten objects are kept for point-in-time rollback",
  }),
  CASK_HISTORY_GIVES_WAY: v.flag({
    default: "false",
    example: "true",
    desc: "On a nearly full disk, purge the oldest deleted and overwritten objects, keeping one day",
  }),
  CASK_BACKUP: v.backup({
    example: "/mnt/backup/cask every=5m",
    desc: "Folder or `s3://BUCKET/PREFIX` for a continuous backup, and its options (see docs/backup.md)",
  }),
  CASK_BACKUP_PASSWORD: v.text({
    example: "A-LONG-PASSWORD",
    desc: "Encrypts a new backup target, and opens an encrypted one (see docs/backup-reference.md)",
    secret: true,
  }),
  CASK_WEBHOOKS: v.webhooks({
    default: "",
    example: "thumbnails=http://127.0.0.1:3000/",
    desc: "Targets for bucket notifications, as `NAME=URL` (see docs/events.md)",
    secret: true,
  }),
  CASK_EVENTS_KEEP: v.retention({
    default: "30d",
    example: "7d",
    desc: "Notifications are dropped if their webhook still fails after this time",
  }),
  CASK_AUDIT_LOG: v.text({ example: "audit.log", desc: "File that gets a line for each request (see docs/events.md)" }),
  CASK_STALE_READS: v.choice(
    "auto",
    "always",
    "never",
  )({
    default: "auto",
    example: "always",
    desc: "`always`: a partitioned node serves objects that may be stale (see docs/consistency.md)",
  }),
  CASK_COCKATIEL_PORT: v.port(1)({ example: "8081", desc: "Port for Cockatiel's API (see docs/moving.md)" }),
  CASK_MEMORY: v.bytes(MEMORY_MIN_BYTES)({
    shown: "the container's limit, or all memory",
    example: "512MiB",
    desc: "Memory budget for all processes of this server (see docs/performance.md)",
  }),
  CASK_CACHE_BYTES: v.bytes(0)({
    shown: "64MiB, or less with a small memory budget",
    example: "1GiB",
    desc: "Memory for verified small blobs; 0 turns the cache off",
  }),
  CASK_SEGMENT_THRESHOLD: v.bytes(
    0,
    PACKED_BLOB_MAX_BYTES,
  )({
    default: "512KiB",
    example: "64KiB",
    desc: "Blobs up to this size are packed into segment files; 0 turns this off",
  }),
};

/** Times in milliseconds, sizes in bytes, rates in bytes per second. */
export type Values = Omit<CleanedEnv<typeof SETTINGS>, keyof CleanedEnvAccessors>;
