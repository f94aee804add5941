import { BlockList, isIP } from "node:net";

/** Returns a test for IP addresses in these networks, such as `10.0.0.0/8` or `::1`. Throws if one is malformed. */
export function inNetworks(networks: readonly string[]): (address: string) => boolean {
  const lists = { ipv4: new BlockList(), ipv6: new BlockList() };
  for (const network of networks) {
    const [, base = "", bits] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(network) ?? [];
    const family = familyOf(base);
    const maxBits = isIP(base) === 4 ? 32 : 128;
    if (!isIP(base) || Number(bits) > maxBits)
      throw new Error(`expected an IP address or a network such as 10.0.0.0/8, not ${network.slice(0, 100)}`);
    lists[family].addSubnet(base, Number(bits ?? maxBits), family);
  }
  return (given) => {
    const address = given.replace(/^::ffff:(?=\d+\.)|%.*/gi, ""); // how a dual-stack socket shows IPv4, and a zone
    return lists[familyOf(address)].check(address, familyOf(address));
  };
}

function familyOf(address: string) {
  return address.includes(":") ? "ipv6" : "ipv4";
}
