import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { isLoopback } from "../../core/system/addresses.ts";

/** The bridges of container engines and hypervisors, which lead only to guests of this machine. */
const GUEST_BRIDGE = /^(docker|podman|cni|virbr|lxcbr|lxdbr|incusbr|br-[0-9a-f]{12}$)/;

type Interfaces = Readonly<Record<string, ReadonlyArray<{ readonly address: string }> | undefined>>;

/**
 * Returns the IPv4 address at which other machines most likely reach this one, or undefined if nothing shows which it
 * is. It sends no packet. `routeTable` has the format of /proc/net/route.
 */
export function mainAddressOf(interfaces: Interfaces, routeTable: string): string | undefined {
  const addressesOf = (name: string) =>
    (interfaces[name] ?? []).map(({ address }) => address).filter((each) => !isLoopback(each) && !each.includes(":"));
  const [ofDefaultRoute] = defaultInterfaces(routeTable).flatMap(addressesOf);
  if (ofDefaultRoute !== undefined) return ofDefaultRoute;
  const external = Object.keys(interfaces)
    .filter((name) => !GUEST_BRIDGE.test(name))
    .flatMap(addressesOf);
  return external.length === 1 ? external[0] : undefined;
}

/** `mainAddressOf` for this machine. */
export function mainAddress(): string | undefined {
  try {
    return mainAddressOf(networkInterfaces(), readRouteTable());
  } catch (_forbiddenBySandbox) {
    return undefined;
  }
}

/** The interfaces that have a default route, the preferred one first. */
function defaultInterfaces(routeTable: string): string[] {
  const routes = routeTable.split("\n").map((line) => {
    const [name = "", destination, _gateway, _flags, _references, _uses, metric, mask] = line.split(/\s+/);
    return { name, isDefault: destination === "00000000" && mask === "00000000", metric: Number(metric) };
  });
  const defaults = routes.filter(({ isDefault }) => isDefault);
  return defaults.sort((a, b) => a.metric - b.metric).map(({ name }) => name);
}

function readRouteTable(): string {
  try {
    return readFileSync("/proc/net/route", "utf8");
  } catch (_notLinux) {
    return "";
  }
}
