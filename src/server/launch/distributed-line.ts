/** MinIO's distributed command line, such as `http://host{1...4}/data{1...2}`, which is the same on each machine. */

import type { Environment } from "../../config/config.ts";
import { expanded } from "../../config/minio/folder.ts";
import { isSet, type ServerCommand, settingOf } from "../../config/minio/translation.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { withDefaults } from "../../config/resolve.ts";
import { FIRST_PORTS } from "../../config/start-defaults.ts";
import { cannotStartYet } from "../../config/transient-refusal.ts";
import { MEMBERS_MAX_COUNT } from "../../core/limits.ts";
import type { Services } from "../../core/services.ts";
import { ALL_INTERFACES, isLoopback } from "../../core/system/addresses.ts";
import { interfaceAddresses, loopbackProblem, resolveHost } from "../../dht/gossip/own-endpoint.ts";
import { hostOf } from "../../dht/gossip/wire/endpoint.ts";
import { parsePort } from "./planner.ts";

const RESOLVE_EVERY_MS = 1_000;
const WARN_EVERY_MS = 60_000;

/** What systemd's resolver answers for the machine's own name while no interface has an address. */
const WITHOUT_ADDRESS = "127.0.0.2";

interface Host {
  readonly scheme: string;
  /** The host name as in a URL, so an IPv6 address has brackets. */
  readonly name: string;
  /** The port of the S3 API. */
  readonly port: number;
  readonly folders: string[];
}

export interface Network extends Services {
  readonly signal: AbortSignal;
  /** True for `cask config check`, which must neither wait nor write, and may run beside the server. */
  readonly isPreview?: boolean;
  /** Returns the IP addresses of a host, or none. */
  readonly resolve?: (name: string) => Promise<readonly string[]>;
  readonly ownAddresses?: readonly string[];
}

export function isDistributed({ volumes }: ServerCommand): boolean {
  return volumes.some((driveUrl) => /^https?:/i.test(driveUrl));
}

export interface OwnPart {
  readonly folders: string[];
  /** The operator's variables, and those that stand for the rest of the line. */
  readonly env: Environment;
  /** The URLs of the main ports of the other hosts in the line. */
  readonly otherUrls: string[];
  /** Whether only CASK_BASE_URL says which host this is, because no network interface has that host's address. */
  readonly isUnconfirmed: boolean;
}

/** Finds this machine in the line. Rejects with BAD_CONFIG. */
export async function ownPartOf(given: ServerCommand, network: Network): Promise<OwnPart> {
  const hosts = hostsIn(given);
  const { host: own, line } = await findSelf(given, hosts, network);
  const { env, pages } = line;
  if ((own.scheme === "https") !== Boolean(settingOf(line, "CASK_SSL_KEY"))) {
    const advice = "write https:// if the machines have certificates (--certs-dir), and http:// otherwise";
    throw own.scheme === "https" ? cannotStartYet(advice) : cannotStart(advice); // their folder may not be mounted yet
  }
  const consolePort =
    parsePort("CASK_PORT", env["CASK_PORT"]?.trim() || (line.isConsolePortSet ? pages.port : "0")) || own.port + 1;
  const urlOf = ({ scheme, name, port }: Host) => `${scheme}://${name}:${port + consolePort - own.port}`;
  const sharing = hosts.filter(({ name }) => name === own.name);
  if (
    sharing.some(
      (host) => host !== own && Math.abs(host.port - own.port) <= Math.max(own.folders.length, host.folders.length),
    )
  ) {
    throw cannotStart(
      `each drive needs a port too: choose ports that are further apart for the servers on ${own.name}`,
    );
  }
  const listensAt = env["CASK_HOST"]?.trim() || (pages.host ?? (settingOf(line, "CASK_S3_API_HOST") as string));
  if (line.minio.isOff("MINIO_BROWSER")) {
    network.log.warn({}, "MINIO_BROWSER is off, but the main port stays open, because the other machines need it");
  }
  const derived = withDefaults(env, {
    CASK_S3_API_HOST: settingOf(line, "CASK_S3_API_HOST"),
    CASK_S3_API_PORT: String(own.port),
    ...(line.minio.isOff("MINIO_BROWSER") && { CASK_HOST: listensAt }),
    CASK_PORT: String(consolePort),
    CASK_GOSSIP_PORT: String(FIRST_PORTS.CASK_GOSSIP_PORT + own.port - Math.min(...sharing.map(({ port }) => port))),
    CASK_BASE_URL: urlOf(own),
    ...(hosts.length > 1 && sharing.length === hosts.length && { CASK_ZONE: `port-${own.port}` }),
  });
  const otherUrls = hosts.filter((host) => host !== own).map(urlOf);
  const neighbors = [...otherUrls, ...(env["CASK_NEIGHBORS"]?.split(",") ?? [])];
  const { resolve = addressesOf, ownAddresses = interfaceAddresses() } = network;
  const isUnconfirmed =
    isSet(env, "CASK_BASE_URL") && !(await resolve(own.name)).some((address) => ownAddresses.includes(address));
  return { folders: own.folders, env: { ...derived, CASK_NEIGHBORS: neighbors.join() }, otherUrls, isUnconfirmed };
}

function hostsIn(line: ServerCommand): Host[] {
  const hosts = new Map<string, Host>();
  const driveUrls = line.volumes.flatMap((driveUrl) => expanded(driveUrl, MEMBERS_MAX_COUNT));
  if (driveUrls.length > MEMBERS_MAX_COUNT) throw cannotStart(`name at most ${MEMBERS_MAX_COUNT} drives`);
  for (const driveUrl of driveUrls) {
    const [, origin = "", portText, folder] =
      /^(https?:\/\/(?:\[.+?\]|[^/:@?#]+))(?::(\d+))?(\/.+)$/i.exec(driveUrl) ?? [];
    const url = URL.parse(origin);
    if (!url || !folder) throw cannotStart(`${driveUrl}: expected http://HOST/FOLDER. Name all drives by URL, or none`);
    const port = parsePort("CASK_S3_API_PORT", portText ?? settingOf(line, "CASK_S3_API_PORT"));
    const host = hosts.get(`${url.hostname}:${port}`) ?? {
      scheme: url.protocol.slice(0, -1),
      name: url.hostname,
      port,
      folders: [],
    };
    hosts.set(`${url.hostname}:${port}`, host);
    host.folders.push(folder);
  }
  if (new Set(driveUrls.map((driveUrl) => /^https/i.test(driveUrl))).size > 1)
    throw cannotStart("write http:// or https:// for all machines");
  return [...hosts.values()];
}

/**
 * Returns this machine's entry, and the command without a CASK_BASE_URL that is not this machine's. After a power cut,
 * addresses and names may come at any time, so this waits for as long as they could help.
 */
async function findSelf(
  given: ServerCommand,
  hosts: readonly Host[],
  network: Network,
): Promise<{ readonly host: Host; readonly line: ServerCommand }> {
  const { clock, log, signal } = network;
  const all = hosts.map((host) => `${host.name}:${host.port}`).join(", ");
  const advice = `exactly one of ${all} must be this machine. Correct the line${isSet(given.env, "CASK_BASE_URL") ? " or CASK_BASE_URL" : ""}, or name it with --address HOST:PORT`;
  let nextWarningMs = clock.nowMs();
  for (;;) {
    const isForeign = await hasForeignBaseUrl(given, hosts, network);
    const line = isForeign ? { ...given, env: { ...given.env, CASK_BASE_URL: undefined } } : given;
    const found = await lookForSelf(line, hosts, network);
    if (found && "host" in found) {
      if (isForeign) {
        const problem = `CASK_BASE_URL is ignored, because it does not lead to this machine, ${found.host.name}`;
        log.warn({}, `${problem}. The command line names all machines, so remove that setting on each`);
      }
      return { host: found.host, line };
    }
    if (!found || network.isPreview) throw cannotStart(advice);
    if (clock.nowMs() >= nextWarningMs) {
      log.warn({}, `waiting for ${found.awaited}. If the network is up already: ${advice}`);
      nextWarningMs = clock.nowMs() + WARN_EVERY_MS;
    }
    await clock.sleep(RESOLVE_EVERY_MS, signal);
  }
}

/**
 * Whether the network interfaces show this machine to be one host of the line, while CASK_BASE_URL leads elsewhere.
 *
 * A machine behind NAT or a proxy has none of the line's addresses, so CASK_BASE_URL says which host it is. But a
 * single server may need that setting too, and when it grows, its settings file is copied to the new machines. Each of
 * them would take itself for the first, and rebuild its drives as that machine's nodes. Interfaces can't be copied, so
 * they count for more. Loopback addresses prove nothing, because every machine has them, and neither does a name that
 * does not resolve yet.
 */
async function hasForeignBaseUrl(
  line: ServerCommand,
  hosts: readonly Host[],
  { resolve = addressesOf, ownAddresses = interfaceAddresses() }: Network,
): Promise<boolean> {
  const named = URL.parse(line.env["CASK_BASE_URL"] ?? "")?.hostname;
  const namedAddresses = named ? await resolve(named) : [];
  if (namedAddresses.length === 0 || namedAddresses.some(isLoopback)) return false;
  // An entry with another port may be a second server on this machine.
  const onOwnPort = hosts.filter(({ port }) => port === Number(settingOf(line, "CASK_S3_API_PORT")));
  const candidates = onOwnPort.length > 0 ? onOwnPort : hosts;
  const addressesOfHosts = await Promise.all(candidates.map(({ name }) => resolve(name)));
  const isOnInterface = (address: string) => !isLoopback(address) && ownAddresses.includes(address);
  const addressesOfOwnHosts = addressesOfHosts.filter((addresses) => addresses.some(isOnInterface)).flat();
  return addressesOfOwnHosts.length > 0 && !addressesOfOwnHosts.some((address) => namedAddresses.includes(address));
}

/**
 * Returns this machine's entry, or what must happen before it has one. Null: the line is wrong, whatever the network
 * does.
 */
async function lookForSelf(
  line: ServerCommand,
  hosts: readonly Host[],
  { resolve = addressesOf, ownAddresses = interfaceAddresses() }: Network,
): Promise<{ readonly host: Host } | { readonly awaited: string } | null> {
  const bound = settingOf(line, "CASK_S3_API_HOST") as string;
  const named = URL.parse(line.env["CASK_BASE_URL"] ?? "")?.hostname ?? (ALL_INTERFACES.includes(bound) ? null : bound);
  const port = Number(settingOf(line, "CASK_S3_API_PORT"));
  const mine = named ? await resolve(named) : ownAddresses;
  const resolved = await Promise.all(hosts.map(async (host) => ({ host, addresses: await resolve(host.name) })));
  const exact = resolved.filter(
    ({ host, addresses }) => host.name === named || addresses.some((each) => mine.includes(each)),
  );
  const local = exact.length > 0 || named ? exact : resolved.filter(({ addresses }) => addresses.some(isLoopback));
  const isPortSet = local.length > 1 || port !== FIRST_PORTS.CASK_S3_API_PORT;
  const candidates = resolved.filter(({ host }) => !isPortSet || host.port === port);
  const [own, second] = candidates.filter((each) => local.includes(each));
  if (second || candidates.length === 0) return null;

  if (!own) {
    const unresolved = candidates.filter(({ addresses }) => addresses.length === 0).map(({ host }) => host.name);
    if (unresolved.length > 0) return { awaited: `${unresolved.join(", ")} to resolve` };
    const addresses = candidates.flatMap((each) => each.addresses);
    return { awaited: `${named ?? "this machine"} to get one of the addresses ${addresses.join(", ")}` };
  }
  const isAllLocal = resolved.every(({ addresses }) => addresses.length > 0 && addresses.every(isLoopback));
  if (own.addresses[0] === WITHOUT_ADDRESS && own.host.name !== WITHOUT_ADDRESS && !isAllLocal)
    return { awaited: `${own.host.name} to resolve to an address other than ${WITHOUT_ADDRESS}` };
  const allAddresses = resolved.flatMap(({ addresses }) => addresses);
  if (!allAddresses.every(isLoopback)) refuseLoopback(line, own, allAddresses);
  return { host: own.host };
}

/** Refuses before anything is written what the nodes would refuse at their start. */
function refuseLoopback(
  { env, pages }: ServerCommand,
  own: { readonly host: Host; readonly addresses: readonly string[] },
  allAddresses: readonly string[],
): void {
  const { name } = own.host;
  const listensAt = env["CASK_HOST"]?.trim() || pages.host || "::";
  if (isLoopback(listensAt))
    throw cannotStart("the other machines need the main port (--console-address): don't bind it to a loopback address");
  if (![...ALL_INTERFACES, name].includes(listensAt) || isSet(env, "CASK_GOSSIP_ADVERTISE")) return;
  const problem = loopbackProblem(name, own.addresses[0] ?? "", allAddresses);
  if (problem) throw cannotStart(problem);
}

async function addressesOf(name: string): Promise<string[]> {
  return (await resolveHost(name.replace(/^\[|\]$/g, "")).catch(() => [])).map(hostOf);
}
