import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { Config } from "../../config/config.ts";
import { readTextFile } from "../../config/text-file.ts";
import type { Logger } from "../../core/log.ts";
import { localHost } from "./planner.ts";

/**
 * Tells a person where to connect, and as whom. Scripts wait for these lines, so the server must be serving already.
 * `config` must have the ports that are really used. `isJson`: MinIO's flag `--json`, with which every line is JSON.
 */
export function logBanner(config: Config, log: Logger, isJson: boolean): void {
  if (!["trace", "debug", "info"].includes(config.CASK_LOG_LEVEL)) return;
  const { CASK_HOST: host, CASK_S3_API_HOST: s3Host = host, CASK_CONSOLE_URL: consoleUrl = "off" } = config;
  const urlOf = (bound: string, port = 0) =>
    port === 0 ? "any free port" : `${config.CASK_SSL_KEY ? "https" : "http"}://${hostFor(config, bound)}:${port}`;
  const readyLine = `S3 API: ${urlOf(s3Host, config.CASK_S3_API_PORT)}`;
  log.info({}, readyLine);
  log.info({}, `Console: ${consoleUrl === "off" ? urlOf(host, config.CASK_PORT) : consoleUrl}`);
  log.info({}, `Root user: ${config.CASK_ADMIN_KEY?.name ?? "none; use a key of CASK_ACCESS_KEYS"}`);
  // Testcontainers waits for "API:" in the standard error, where MinIO prints it.
  process.stderr.write(`${isJson ? JSON.stringify({ msg: readyLine }) : readyLine}\n`);
}

/** Clients refuse a host that the certificate does not cover, and certificates rarely cover a loopback address. */
function hostFor({ CASK_SSL_CERT: file, CASK_BASE_URL: baseUrl }: Config, bound: string): string {
  const local = localHost(bound);
  const certificate = file === undefined ? null : certificateIn(file);
  if (!certificate) return local;
  const listed = certificate.subjectAltName?.match(/(?<=DNS:)[\w.-]+|(?<=IP Address:)[\d.]+(?=,|$)/g) ?? [];
  const isCovered = (host: string) => {
    const bare = host.replace(/^\[|\]$/g, "");
    return isIP(bare) ? certificate.checkIP(bare) : certificate.checkHost(bare);
  };
  return [local, new URL(baseUrl).hostname, ...listed].find(isCovered) ?? local;
}

function certificateIn(file: string): X509Certificate | null {
  try {
    return new X509Certificate(readTextFile(file));
  } catch (_beingReplaced) {
    return null;
  }
}
