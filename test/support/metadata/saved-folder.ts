/** Shared by `test/fixtures/write-data-folder.ts` and the test that opens its result. */
import { hash } from "node:crypto";
import type { StartedNode } from "../../../src/server/node/start-node.ts";
import { sendRaw, sendSigned } from "../s3/signed-request.ts";
import type { PackedFolder } from "../storage/packed-folder.ts";

/** Stored as JSON, compressed with Brotli. */
export interface SavedFolder extends PackedFolder {
  readonly stoppedMs: number;
  readonly purgedAt: string;
  readonly ids: Record<
    "blob" | "deletedVersion" | "oldVersion" | "marker" | "lockedVersion" | "upload" | "partEtag",
    string
  >;
  /** The old server's responses to GET, by path. */
  readonly responses: Record<"s3" | "main", Record<string, string>>;
}

export const secretOf = (accessKey: string) => `the-secret-of-${accessKey}`;

export function settingsFor(folder: string, webhookUrl: string) {
  return {
    CASK_BACKEND: "disk",
    CASK_DISK_BACKEND_ROOT: folder,
    CASK_STATE_DIR: folder,
    CASK_KEEP_FREE: "0",
    CASK_S3_API_PORT: "0",
    CASK_GOSSIP_PORT: "off",
    CASK_CLUSTER_SECRET: secretOf("the-cluster"),
    CASK_ACCESS_KEYS: `admin:${secretOf("admin")}:admin`,
    CASK_ENCRYPTION_KEYS: hash("sha256", "master key", "base64"),
    CASK_TLS_PROXY: "true",
    CASK_WEBHOOKS: `hook=${webhookUrl}`,
  };
}

const CUSTOMER_KEY = hash("sha256", "customer key", "buffer");

export const SSE = "x-amz-server-side-encryption";
export const SSE_C = {
  "x-forwarded-proto": "https",
  [`${SSE}-customer-algorithm`]: "AES256",
  [`${SSE}-customer-key`]: CUSTOMER_KEY.toString("base64"),
  [`${SSE}-customer-key-md5`]: hash("md5", CUSTOMER_KEY, "base64"),
};

/** Sends requests with one access key to the S3 port and the main port. */
export function clientOf(node: () => StartedNode, name: string, wallMs = Date.now) {
  const secret = secretOf(name);
  return {
    s3: (method: string, path: string, body = "", headers: Record<string, string> = {}) =>
      sendSigned(node().s3Url, { method, path, body, headers }, { name, secret }, { atMs: wallMs() }),
    main(method: string, path: string, body: string | object = "") {
      const headers = { authorization: `Bearer ${secret}`, "content-type": "application/json" };
      return sendRaw(node().url, {
        method,
        path,
        headers,
        body: typeof body === "string" ? body : JSON.stringify(body),
      });
    },
  };
}
