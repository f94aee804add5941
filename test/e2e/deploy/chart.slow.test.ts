import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { loadConfig } from "../../../src/config/config.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const hasHelm = spawnSync("helm", ["version"]).status === 0;
if (!hasHelm) console.log("the tests of the chart are skipped: helm is not installed");

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const helm = (command: string, values: object, chart = "deploy/chart") =>
  execFileSync("helm", [...command.split(" "), chart, "--values", "-"], {
    input: JSON.stringify(values),
    encoding: "utf8",
    stdio: "pipe",
  });

/** What a node makes of the variables and keys that depend on the values. */
function configOf(values: object) {
  const text = helm("template store", values);
  const found = [...text.matchAll(/name: (CASK_\w+)(?<!_FILE)\n +value: (".*")\n/g)];
  const CASK_ACCESS_KEYS = atob(/access-keys: "(.*)"/.exec(text)?.[1] ?? "").replaceAll("\n", ",");
  const variables = Object.fromEntries(found.map(([, name, value]) => [name, JSON.parse(value as string)]));
  return loadConfig({
    ...variables,
    CASK_ACCESS_KEYS,
    CASK_CLUSTER_SECRET: "a-long-cluster-secret",
    CASK_BASE_URL: "http://store-0:8080",
  }).config;
}

async function parentChart() {
  const parent = await folders.make();
  cpSync("deploy/chart", join(parent, "charts/cask"), { recursive: true });
  writeFileSync(join(parent, "Chart.yaml"), "apiVersion: v2\nname: shop\nversion: 1.0.0\n");
  return parent;
}

const ALL = {
  nodes: 3,
  buckets: ["uploads"],
  publicFolders: ["uploads/avatars"],
  keys: [{ name: "app", secret: "secret-of-app", right: "write", bucket: "uploads" }],
  settings: { CASK_KEEP_FREE: 20_000_000 },
  ingress: { s3Host: "s3.example.com", consoleHost: "cask.example.com", tlsSecret: "tls" },
  metrics: { podMonitor: true },
  backup: { target: "s3://backups/cask" },
};

(hasHelm ? describe : describe.skip)("the chart", () => {
  test.each([{}, ALL])("passes helm lint (%#)", (values) => {
    expect(helm("lint --strict", values)).toContain("0 chart(s) failed");
  });

  test.each([
    [1, 1, 1],
    [2, 2, 2],
    [3, 3, 2],
    [5, 3, 3],
    [6, 3, 3],
  ])("gives %i nodes %i replicas and a quorum of %i", (nodes, replicas, quorum) => {
    const config = configOf({ nodes });
    expect(config.CASK_REPLICATION).toEqual(replicas);
    expect(config.CASK_WRITE_QUORUM ?? replicas).toEqual(quorum);
    expect(config.CASK_NAMES_QUORUM).toBe("majority");
    expect(config.CASK_NEIGHBORS).toHaveLength(nodes === 1 ? 0 : 1);
  });

  test("gives a pod with several disks a volume for each, and its zone", () => {
    const text = helm("template cask", { nodes: 3, disks: 2 });
    for (const part of ['[server, "/disk{1...2}"]', "mountPath: /disk2", "metadata: { name: data2 }", "CASK_ZONE"])
      expect(text).toContain(part);
    for (const pod of [0, 1, 2]) expect(text).toContain(`,http://cask-${pod}.cask-nodes:8080`);
    expect(text).not.toContain("CASK_DISK_BACKEND_ROOT");
    expect(text).toContain("{ path: '/minio/health/ready?port=main', port: 9000 }");
  });

  test("passes buckets, keys and settings on", () => {
    expect(configOf(ALL)).toMatchObject({
      CASK_BUCKETS: ["uploads"],
      CASK_KEEP_FREE: 20_000_000,
      CASK_ACCESS_KEYS: [
        { name: "admin", right: "admin" },
        { name: "app", buckets: ["uploads"] },
      ],
    });
  });

  test("refuses keys that would be ignored, or would get more than was meant", () => {
    expect(() => configOf({ ...ALL, open: true })).toThrow("have no effect");
    expect(() => configOf({ keys: [{ name: "a", secret: "b", right: "write", buckets: ["c"] }] })).toThrow("has only");
  });

  test.each([
    ["false", false],
    ["No", false],
    ["0", false],
    ["true", true],
    [1, true],
  ])("reads the switch %j as %j", (given, meant) => {
    const render = (on: unknown) =>
      helm("template cask", { existingSecret: "own", open: on, oneNodePerMachine: on, metrics: { podMonitor: on } });
    expect(render(given)).toBe(render(meant));
  });

  test.each([{ open: "never" }, { disks: "two" }, { buckets: [{ name: "a" }] }, { settings: { CASK_BUCKETS: ["a"] } }])(
    "refuses %j",
    (values) => {
      expect(() => helm("template cask", values)).toThrow("schema");
    },
  );

  test.each([
    { replicas: 4 },
    { ingress: { enabled: false, s3Host: "s3.example.com" } },
    { ingress: { tls: true, s3Host: "s3.example.com" } },
  ])("refuses %j, which it would be harmful to ignore", (values) => {
    expect(() => helm("template cask", values)).toThrow("does not know");
  });

  test("warns about other unknown values", () => {
    const values = { ...ALL, team: "web", storage: { class: "fast" } };
    expect(helm("template cask", values)).toContain('no effect: ["storage.class","team"]');
    expect(helm("template cask", ALL)).not.toContain("WARNING");
  });

  test("knows exactly the values of its schema", () => {
    const schema = JSON.parse(readFileSync("deploy/chart/values.schema.json", "utf8"));
    const names = Object.entries<{ properties?: object }>(schema.properties).flatMap(([name, { properties = {} }]) => [
      name,
      ...Object.keys(properties).map((field) => `${name}.${field}`),
    ]);
    const [, listed = ""] =
      /knownValues" }}([^{]+)/.exec(readFileSync("deploy/chart/templates/_unknown.tpl", "utf8")) ?? [];
    expect(listed.match(/\S+/g)?.sort()).toEqual(names.sort());
  });

  test("takes numbers and lists as strings, and names as numbers", () => {
    expect(configOf({ nodes: "3", buckets: "one,two" })).toMatchObject({
      CASK_REPLICATION: 3,
      CASK_BUCKETS: ["one", "two"],
    });
    expect(configOf({ buckets: [20260101] }).CASK_BUCKETS).toEqual(["20260101"]);
  });

  test("renders a cluster secret that depends only on the given secrets", () => {
    const secretOf = (values: object) => atob(/cluster-secret: "(.*)"/.exec(helm("template cask", values))?.[1] ?? "");
    const derived = secretOf({ adminSecret: "first-secret" });
    expect(derived).toBe("ed72bccba67cc7c58914ac6703127d696f7857a840326d95b5e9c196917df6c4");
    expect(secretOf({ adminSecret: "other-secret" })).not.toBe(derived);
    expect(secretOf({ adminSecret: "other-secret", clusterSecret: derived })).toBe(derived);
    expect(secretOf({})).not.toBe(secretOf({}));
  });

  test("takes the name of the release, unless it is a subchart or has an override", async () => {
    const parent = await parentChart();
    const namesOf = (values: object, chart?: string) => {
      const names = helm("template shop", values, chart).match(/(?<=^ {2}name: |\bapp: |secretName: )[\w-]+/gm);
      return [...new Set(names?.map((name) => name.replace(/-(nodes|clients|name-check)$/, "")))];
    };
    expect(namesOf({ podLabels: { app: "other" } })).toEqual(["shop"]);
    expect(namesOf({ global: { a: 1 }, cask: { enabled: true } }, parent)).toEqual(["shop-cask"]);
    expect(namesOf({ nameOverride: "s3" })).toEqual(["shop-s3"]);
    expect(namesOf({ cask: { fullnameOverride: "minio" } }, parent)).toEqual(["minio"]);
  });

  test("has a hook that fails if a rendered subchart is installed under the name of the release", async () => {
    const parent = await parentChart();
    const [, hook = ""] = helm("template my-shop", {}, parent).split("helm.sh/hook: pre-upgrade");
    const [program, ...words] = JSON.parse(/command: (\["sh".*)/.exec(hook)?.[1] ?? "");
    const runWith = (service: string) =>
      spawnSync(program, words, { env: { ...process.env, [`${service}_SERVICE_PORT_S3`]: "9000" }, encoding: "utf8" });
    expect(runWith("MY_SHOP_CASK_CLIENTS").status).toBe(0);
    expect(runWith("MY_SHOP_CLIENTS")).toMatchObject({
      status: 1,
      stdout: expect.stringContaining("fullnameOverride=my-shop"),
    });
    expect(helm("template my-shop", { cask: { fullnameOverride: "my-shop" } }, parent)).not.toContain("helm.sh/hook");
    expect(helm("template my-shop --is-upgrade", {}, parent)).not.toContain("helm.sh/hook");
  });

  test("keeps both kinds of pods restricted when single fields are replaced or removed", () => {
    const text = helm("template cask", { ...ALL, podSecurityContext: { runAsUser: null, fsGroup: 5 } });
    for (const part of [
      "runAsNonRoot: true",
      "RuntimeDefault",
      "allowPrivilegeEscalation: false",
      "- ALL",
      "fsGroup: 5",
    ])
      expect(text.split(part)).toHaveLength(3);
    expect(text).not.toContain("runAsUser");
  });

  test("lets the nodes run a continuous backup in place of the CronJob", () => {
    const backup = { target: "s3://backups/cask", endpoint: "https://s3.example.org" };
    const nightly = helm("template cask", { backup });
    expect(nightly).toContain("kind: CronJob");
    expect(nightly).not.toContain("CASK_BACKUP");

    const continuous = helm("template cask", { backup: { ...backup, continuous: true } });
    expect(continuous).not.toContain("kind: CronJob");
    expect(continuous).toContain('value: "s3://backups/cask endpoint=https://s3.example.org"');
    expect(continuous).toContain('envFrom: [{"secretRef":{"name":"cask-backup","optional":true}}]');
    expect(continuous).toContain("mountPath: /tmp");
    expect(() => helm("template cask", { backup: { continuous: true } })).toThrow("needs backup.target");
  });

  test("is the source of the plain manifests", async () => {
    const folder = await folders.make();
    execFileSync("sh", ["deploy/render-manifests.sh", folder]);
    for (const name of ["cask.yaml", "backup.yaml"])
      expect(readFileSync(join("deploy/kubernetes", name), "utf8")).toBe(readFileSync(join(folder, name), "utf8"));
  });
});

(hasHelm ? test : test.skip)("lists a variable once if a value replaces it, and keeps what others refer to", () => {
  const settings = { CASK_BASE_URL: "http://own:8080", CASK_ZONE: "rack", CASK_KEEP_FREE: "1GB" };
  const extraEnv = ["CASK_UUID", "POD_IP", "CASK_KEEP_FREE", "CASK_CLUSTER_SECRET_FILE"].map((name) => ({
    name,
    value: "extra",
  }));
  const [, env = ""] =
    / env:\n(.*?)\n {10}\S/s.exec(helm("template store", { nodes: 3, disks: 2, settings, extraEnv })) ?? [];
  const names = [...env.matchAll(/^ {12}- (?:\{ ?)?"?name"?: ?"?(\w+)/gm)].map(([, name]) => name);
  expect(names).toEqual([...new Set(names)]);
  expect(names).toEqual(expect.arrayContaining([...Object.keys(settings), ...extraEnv.map(({ name }) => name)]));
  expect(env).toContain("http://own:8080");
  expect(env).not.toContain("1GB");
  expect(env).toMatch(/name: CHART_POD_IP\n.*\$\(CHART_POD_IP\)/s);
});

(hasHelm ? test : test.skip)("defines a variable first if the value that replaces it refers to it", () => {
  const extraEnv = ["CASK_UUID", "CASK_BASE_URL"].map((name) => ({ name, value: `eu-$(${name})` }));
  const rendered = helm("template store", { nodes: 3, extraEnv });
  for (const { name } of extraEnv) expect(rendered).toMatch(new RegExp(`- name: ${name}\\b.*eu-\\$\\(${name}\\)`, "s"));
});
