/**
 * Lists what a checkout offers to its users. When a table in src/ moves or changes its shape, adapt these functions and
 * keep the spelling of their entries: the lists of former releases are never recorded again.
 */
import assert from "node:assert/strict";
import { mock } from "node:test";
import { chartValues } from "./chart-values.ts";
import { type Checkout, captures } from "./checkout.ts";
import { commands } from "./commands.ts";
import { packageExports } from "./package-exports.ts";

/** Sorted entries, by section. */
export type PublicInterface = Record<string, string[]>;

const SECTIONS = {
  settings,
  "MinIO variables": minioVariables,
  "commands and flags": commands,
  "HTTP routes": httpRoutes,
  "S3 operations": s3Operations,
  "other routes of the S3 port": otherS3Routes,
  "package exports": packageExports,
  "chart values": chartValues,
  metrics,
  "error codes": errorCodes,
};

export async function publicInterfaceOf(checkout: Checkout): Promise<PublicInterface> {
  const result: PublicInterface = {};
  for (const [section, list] of Object.entries(SECTIONS)) {
    const entries = new Set<string>();
    for await (const entry of list(checkout)) entries.add(entry);
    assert(entries.size > 0, `found no ${section}: adapt test/support/compatibility/ to the source`);
    result[section] = [...entries].sort();
  }
  return result;
}

async function* settings(checkout: Checkout): AsyncIterable<string> {
  const { VARIABLES } = await checkout.import("src/config/setting-files.ts");
  yield* VARIABLES;
  // The CLI has no table of its variables.
  for (const source of checkout.readAll("src/cli/commands", /\.ts$/)) {
    for (const name of captures(source, /"((?:CASK|MC|AWS)_[A-Z0-9_]+)"/g)) {
      if (!VARIABLES.includes(name)) yield `${name.replace(/_$/, "_*")} (CLI)`;
    }
  }
}

/** Many names are put together at run time, so this observes which ones the translation asks for. */
async function* minioVariables(checkout: Checkout): AsyncIterable<string> {
  const { MinioVariables } = await checkout.import("src/config/minio/variables.ts");
  const { serverSettings } = await checkout.import("src/config/minio/translation.ts");
  const get = mock.method(MinioVariables.prototype, "get");
  const webhooks = { MINIO_NOTIFY_WEBHOOK_ENABLE: "off", MINIO_NOTIFY_WEBHOOK_ENABLE_ID: "off" };
  serverSettings(["no-such-folder"], { ...webhooks, CASK_ACCESS_KEYS: "admin:a-long-secret:admin" });
  for (const call of get.mock.calls) yield* call.arguments as string[];
  get.mock.restore();
  for (const name of captures(checkout.read("deploy/image/entrypoint"), /\$\{?(MINIO_\w+)/g)) yield `${name} (image)`;
}

async function* httpRoutes(checkout: Checkout): AsyncIterable<string> {
  const { ROUTES } = await checkout.import("src/api/schemas/routes.ts");
  for (const route of ROUTES) {
    for (const path of route.at) {
      // Clients never see the name of a placeholder, so it may change.
      const pattern = path.replaceAll(/<.*?>/g, "*");
      for (const method of Object.keys(route.methods)) yield `${method} ${pattern}`;
    }
  }
}

async function* s3Operations(checkout: Checkout): AsyncIterable<string> {
  const { OPERATIONS } = await checkout.import("src/api/s3/operations.ts");
  for (const { name, request, parameters = [] } of OPERATIONS) {
    yield `${name}: ${request}`;
    for (const parameter of parameters) yield `${name}: parameter ${parameter}`;
  }
}

async function* otherS3Routes(checkout: Checkout): AsyncIterable<string> {
  const { COMMANDS } = await checkout.import("src/api/s3/admin/commands.ts");
  for (const request of Object.keys(COMMANDS)) yield request.replace(" ", " /minio/admin/v3/");
  for (const path of captures(checkout.read("src/api/s3/probes.ts"), /"(\/[a-z/]+)"/g)) yield `GET ${path}`;
  for (const action of captures(checkout.read("src/api/s3/admin/sts.ts"), /"(AssumeRole\w*)"/g)) yield `STS ${action}`;
}

/** Reads the source, because a node omits the metrics of features that it does not use. */
function metrics(checkout: Checkout): string[] {
  const sources = checkout.readAll("src", /^(api\/serving|server\/(node|launch))\b.*\.ts$/);
  return sources.flatMap((source) => captures(source, /["`](cask_\w+)["`{ ]/g));
}

async function* errorCodes(checkout: Checkout): AsyncIterable<string> {
  const { ERROR_CODES } = await checkout.import("src/core/errors.ts");
  yield* Object.keys(ERROR_CODES);
}
