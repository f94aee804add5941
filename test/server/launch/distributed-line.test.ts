import type { Environment } from "../../../src/config/config.ts";
import { readLine } from "../../../src/config/minio/translation.ts";
import { deriveSecret } from "../../../src/model/iam/seal.ts";
import { ownPartOf } from "../../../src/server/launch/distributed-line.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { launchServices } from "../../support/machines/opened.ts";

const NAMED: Record<string, string> = {
  localhost: "127.0.0.1",
  debian: "127.0.1.1",
  first: "192.0.2.1",
  own: "192.0.2.2",
  balancer: "192.0.2.99",
};

/** On the machine host2. No name is looked up, and nothing is sent. */
function ownPart(line: string, env: Environment = {}) {
  const resolve = async (name: string) => [NAMED[name] ?? name.replace("host", "192.0.2.")];
  const network = { ...launchServices(), resolve, ownAddresses: ["127.0.0.1", "192.0.2.2"] };
  return ownPartOf(readLine(line.match(/\S+/g) ?? [], env), network);
}

test.each<[string, Environment, string[], string, string]>([
  ["http://host{1...3}/d{1...2}", {}, ["/d1", "/d2"], "http://host2:9001", "http://host1:9001,http://host3:9001"],
  ["http://host1/d{1...3} http://host2/only", {}, ["/only"], "http://host2:9001", "http://host1:9001"],
  ["http://host{1...2}:7000/d", {}, ["/d"], "http://host2:7001", "http://host1:7001"],
  [
    "http://host{1...2}/d --address :7000 --console-address :8000",
    {},
    ["/d"],
    "http://host2:8000",
    "http://host1:8000",
  ],
  ["", { MINIO_VOLUMES: "http://host{1...2}:9000/d" }, ["/d"], "http://host2:9001", "http://host1:9001"],
  ["http://127.0.0.{1...2}/d --address 127.0.0.2:9000", {}, ["/d"], "http://127.0.0.2:9001", "http://127.0.0.1:9001"],
  ["http://host{3...4}/d", { CASK_BASE_URL: "http://host4:9001" }, ["/d"], "http://host4:9001", "http://host3:9001"],
])("finds this machine in %s %j", async (line, env, folders, CASK_BASE_URL, CASK_NEIGHBORS) => {
  expect(await ownPart(line, env)).toMatchObject({ folders, env: { CASK_BASE_URL, CASK_NEIGHBORS } });
});

test.each([
  ["names another host of the line", "http://host1:9001", "http://host2:9001"],
  ["is another name of another host", "http://first:9001", "http://host2:9001"],
  ["leads to a load balancer", "http://balancer:9001", "http://host2:9001"],
  ["is another name of this machine", "http://own:9001", "http://own:9001"],
  ["is a proxy on this machine", "https://host2:8443", "https://host2:8443"],
])("a machine stays itself if CASK_BASE_URL %s", async (_what, given, CASK_BASE_URL) => {
  expect(await ownPart("http://host1/a http://host2/b http://host3/c", { CASK_BASE_URL: given })).toMatchObject({
    folders: ["/b"],
    env: { CASK_BASE_URL, CASK_NEIGHBORS: "http://host1:9001,http://host3:9001" },
  });
});

test("a server behind a proxy does not take another one on its machine for itself", async () => {
  const line = "http://host2:9000/a http://balancer:9100/b http://host3:9000/c --address :9100";
  expect((await ownPart(line, { CASK_BASE_URL: "http://balancer:9101" })).folders).toEqual(["/b"]);
});

test("servers on one host get ports and zones of their own", async () => {
  const { env } = await ownPart("http://localhost:9000/a http://localhost:9010/b --address :9010");
  expect(env).toMatchObject({
    CASK_PORT: "9011",
    CASK_GOSSIP_PORT: "7956",
    CASK_ZONE: "port-9010",
    CASK_NEIGHBORS: "http://localhost:9001",
  });
});

test.each([
  ["http://host{1...2}:9000/d --address :7000", "must be this machine"],
  ["http://host2/d /local", "all drives by URL, or none"],
  ["http://host{1...2}", "expected http://HOST/FOLDER"],
  ["http://host{1...999}/d{1...2}", "at most 1000"],
  ["https://host1/d http://host2/d", "for all machines"],
  ["https://host{1...2}/d", "certificates"],
  ["http://localhost:{9000...9003}/d", "further apart"],
  ["http://host{1...2}/d --console-address 127.0.0.1:9001", "loopback"],
  ["http://debian/d http://host3/d", "/etc/hosts"],
])("refuses %s", async (line, advice) => {
  await expect(ownPart(line)).rejects.toThrow(advice);
});

test("a check of the settings does not wait for an address", async () => {
  const network = { ...launchServices(), resolve: async () => ["192.0.2.9"], ownAddresses: [], isPreview: true };
  await expect(ownPartOf(readLine(["http://host{3...4}/d"], {}), network)).rejects.toThrow("must be this machine");
});

test.each([
  { late: "its address", answer: ["192.0.2.2"], awaited: "one of the addresses 192.0.2.1, 192.0.2.2" },
  { late: "its name", answer: [], awaited: "host2 to resolve" },
  {
    late: "its address, and systemd resolves its name",
    answer: ["127.0.0.2"],
    awaited: "an address other than 127.0.0.2",
  },
])("a machine waits for minutes if it lacks $late", async ({ answer, awaited }) => {
  const lines: string[] = [];
  const clock = new ManualClock();
  const names: Record<string, string[]> = { host1: ["192.0.2.1"], host2: answer };
  const network = {
    ...launchServices(lines),
    clock,
    resolve: async (name: string) => names[name] ?? [],
    ownAddresses: ["127.0.0.1"],
  };
  const finding = ownPartOf(readLine(["http://host{1...2}/d"], {}), network);
  for (let second = 0; second < 200; second++) await clock.advance(1_000);
  expect(lines[0]).toContain(awaited);

  names["host2"] = ["192.0.2.2"];
  network.ownAddresses = ["127.0.0.1", "192.0.2.2"];
  await clock.advance(1_000);
  expect((await finding).env["CASK_BASE_URL"]).toBe("http://host2:9001");
});

test("the derived cluster secret is fixed, so that machines of different versions agree on it", () => {
  expect(deriveSecret("admin:a-long-password")).toBe("c29266768cdd23f29beb338225ad6e06edd09467f05cf888");
});
