import { spawnSync } from "node:child_process";
import { whyNoNamespaces } from "../../support/processes/namespaces.ts";

const obstacle = whyNoNamespaces();
if (obstacle) console.log(`ipv6-only-default.slow.test is skipped: ${obstacle}`);

/** Sends a packet to itself over each family, and prints the length of the sender's address for those that arrive. */
const PROGRAM = `
  import { NetTransport } from "./src/dht/gossip/net-transport.ts";
  import { addrOf } from "./src/dht/gossip/wire/endpoint.ts";
  const transport = new NetTransport({ host: "::", port: 0 });
  const port = await transport.start();
  for (const host of ["127.0.0.1", "::1"]) {
    const { promise, resolve } = Promise.withResolvers();
    transport.receive({ packet: (_bytes, from) => resolve(from.addr.length) });
    transport.send({ addr: addrOf(host), port }, Buffer.of(1));
    console.log(await promise);
  }
  await transport.stop();
`;

(obstacle ? test.skip : test)("gossip on :: uses both families where sockets are IPv6-only by default", () => {
  const setUp = 'ip link set lo up && echo 1 > /proc/sys/net/ipv6/bindv6only && exec "$@"';
  const node = [process.execPath, "--input-type=module", "--eval", PROGRAM];
  const options = { encoding: "utf8", timeout: 20_000, env: { PATH: process.env["PATH"] } } as const;
  const { stdout } = spawnSync("unshare", ["--net", "sh", "-c", setUp, "sh", ...node], options);
  expect(stdout).toBe("4\n16\n");
});
