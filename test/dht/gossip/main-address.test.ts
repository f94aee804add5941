import { mainAddressOf } from "../../../src/dht/gossip/main-address.ts";

const ADDRESSES: Record<string, string[]> = {
  lo: ["127.0.0.1"],
  docker0: ["172.17.0.1"],
  eth0: ["fd00::1", "10.0.0.1"],
  eth1: ["10.1.0.1"],
};

const HEADER = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT";

function route(name: string, metric: number, mask = "00000000"): string {
  return `${name}\t00000000\t0100000A\t0003\t0\t0\t${metric}\t${mask}\t0\t0\t0`;
}

test.each([
  { when: "one has the default route", names: "lo docker0 eth0 eth1", routes: [route("eth1", 0)], is: "10.1.0.1" },
  { when: "two have one", names: "eth1 eth0", routes: [route("eth1", 600), route("eth0", 100)], is: "10.0.0.1" },
  { when: "all but one lead to guests", names: "lo docker0 eth0", routes: [], is: "10.0.0.1" },
  { when: "none has a default route", names: "eth0 eth1", routes: [route("eth1", 0, "00000080")], is: undefined },
])("the main address among the interfaces is $is if $when", ({ names, routes, is }) => {
  const interfaces = names.split(" ").map((name) => [name, ADDRESSES[name]?.map((address) => ({ address }))]);
  expect(mainAddressOf(Object.fromEntries(interfaces), [HEADER, ...routes, ""].join("\n"))).toBe(is);
});
