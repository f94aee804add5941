import { existsSync } from "node:fs";

export const ALL_INTERFACES: readonly string[] = ["::", "0.0.0.0"];

/** The address to listen on by default. `::` includes IPv4. Linux lacks this file if it has no IPv6. */
export function allInterfaces(): string {
  return process.platform !== "linux" || existsSync("/proc/net/if_inet6") ? "::" : "0.0.0.0";
}

/** Whether a host means "this machine" on every machine. An IPv6 address may be written out. */
export function isLoopback(host: string): boolean {
  return /^(127(\.\d+){3}|::1|(0:){7}1|(.+\.)?localhost)$/.test(host);
}

/** The host of a URL as sockets need it, so an IPv6 address has no brackets. */
export function hostIn(url: string): string {
  return new URL(url).hostname.replace(/^\[|\]$/g, "");
}
