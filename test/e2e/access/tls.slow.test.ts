import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { connect } from "node:tls";
import { Authority, type CertificateFiles } from "../../support/processes/certificates.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import {
  INHERITED,
  type NodeProcess,
  type NodeSettings,
  ProcessCluster,
  until,
} from "../../support/processes/processes.ts";
import {
  ask,
  CASK,
  folders,
  followTlsPage,
  hasMet,
  hasOpenssl,
  secure,
  testThePage,
} from "../../support/processes/tls-site.ts";

afterAll(() => folders.removeAll());

const testWithOpenssl = hasOpenssl ? test : test.skip;

function tlsSettings(node: NodeProcess, { cert, key }: CertificateFiles, ca: string): NodeSettings {
  return {
    CASK_SSL_CERT: cert,
    CASK_SSL_KEY: key,
    CASK_SSL_CA: ca,
    CASK_BASE_URL: secure(node.url),
    CASK_NEIGHBORS: secure(node.settings["CASK_NEIGHBORS"] ?? ""),
  };
}

function served(node: NodeProcess, ca: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: "127.0.0.1", port: Number(new URL(node.url).port), ca: readFileSync(ca) }, () => {
      resolve(socket.getPeerCertificate().serialNumber);
      socket.destroy();
    });
    socket.on("error", reject);
  });
}

testWithOpenssl(
  "certificates, and then the certificate authority, can be changed in a running cluster without a failed upload",
  async () => {
    const folder = await folders.make();
    const first = new Authority(folder, "first");
    const second = new Authority(folder, "second");
    const cluster = await ProcessCluster.prepare(3, { CASK_REPLICATION: "3", CASK_MAX_REPLICATION: "3" });
    const ca = join(folder, "trusted.pem");
    copyFileSync(first.cert, ca);
    const pairs = cluster.nodes.map((_, i) => first.issue(`node${i}`));
    const client = join(folder, "client.pem");
    writeFileSync(client, readFileSync(first.cert, "utf8") + readFileSync(second.cert, "utf8"));
    const failures: string[] = [];
    let stopped = false;
    try {
      for (const [i, node] of cluster.nodes.entries()) node.start(tlsSettings(node, pairs[i] as CertificateFiles, ca));
      for (const node of cluster.nodes) await until("all nodes have joined", () => hasMet(node, client, 2));

      let uploads = 0;
      const uploading = (async () => {
        while (!stopped) {
          const node = cluster.node(uploads % 3);
          const { status, bytes } = await ask(node, "/", client, Buffer.from(`blob ${uploads++}`));
          if (status !== 200) failures.push(`${status}: ${bytes}`);
        }
      })();
      const renew = async (change: () => void, message: RegExp) => {
        const before = cluster.nodes.map((node) => node.output.match(new RegExp(message, "g"))?.length ?? 0);
        change();
        for (const node of cluster.nodes) node.signal("SIGHUP");
        await until("all nodes have loaded the new files", async () =>
          cluster.nodes.every(
            (node, i) => (node.output.match(new RegExp(message, "g"))?.length ?? 0) > (before[i] ?? 0),
          ),
        );
        const soFar = uploads;
        await until("uploads succeed", async () => uploads > soFar + 3);
      };
      const again = /reloaded the certificates/;
      const serials = await Promise.all(cluster.nodes.map((node) => served(node, client)));
      await renew(() => cluster.nodes.forEach((_, i) => void first.issue(`node${i}`)), again);
      for (const [i, node] of cluster.nodes.entries()) expect(await served(node, client)).not.toBe(serials[i]);

      await renew(() => copyFileSync(client, ca), again); // both authorities
      await renew(() => cluster.nodes.forEach((_, i) => void second.issue(`node${i}`)), again);
      await renew(() => copyFileSync(second.cert, ca), again);
      await renew(() => writeFileSync(ca, "no certificate"), /could not reload the certificates/);
      await renew(() => copyFileSync(second.cert, ca), again);
      const { status, bytes } = await ask(cluster.node(0), "/", second.cert, Buffer.from("after all"));
      expect(status).toBe(200);
      const { key } = JSON.parse(bytes.toString()) as { key: string };
      expect((await ask(cluster.node(2), `/file/${key}/`, second.cert)).bytes.toString()).toBe("after all");
      stopped = true;
      await uploading;
      expect(failures).toEqual([]);
      expect(uploads).toBeGreaterThan(20);
    } finally {
      stopped = true;
      await cluster.stop();
    }
  },
  90_000,
);

// Python verifies like this from 3.13 on (`ssl.VERIFY_X509_STRICT`). See -x509_strict in openssl-verification-options(1).
testThePage("the certificates of docs/tls.md pass a strict verification", async () => {
  const { run } = followTlsPage(await folders.make(), "9001");
  const verify = "openssl verify -x509_strict -purpose sslserver -verify_ip 127.0.0.1 -CAfile ca.pem host1/public.crt";
  expect(run(verify)).toBe("host1/public.crt: OK\n");
});

testThePage(
  "three servers and their clients use TLS with the commands of docs/tls.md",
  async () => {
    const folder = await folders.make();
    const [s3Port, port, gossipPort] = (await freePorts(3)).map(String) as [string, string, string];
    const { run, server, clients } = followTlsPage(folder, port);
    const servers = [1, 2, 3].map((i) => {
      const cwd = join(folder, `machine${i}`);
      mkdirSync(join(cwd, "data"), { recursive: true });
      const addresses = `--address 127.0.0.${i}:${s3Port} --console-address 127.0.0.${i}:${port}`;
      const commands = server
        .replace("cask server", `exec ${CASK} server ${addresses}`)
        .replace("/etc/cask/certs", join(folder, `host${i}`))
        .replace("/mnt/data", "/proc/self/cwd/data");
      const env = { ...INHERITED, CASK_GOSSIP_PORT: gossipPort };
      const child = spawn("bash", ["-ec", commands], { cwd, env, stdio: "ignore" });
      return { child, ended: once(child, "exit") };
    });
    try {
      const [variables] = clients.split("\n");
      run(`${variables}\nNODE_EXTRA_CA_CERTS=ca.pem cask wait --timeout 60s`);
      const output = run(clients);
      expect(output).toContain(readFileSync(join(folder, "ca.pem"), "utf8"));
      expect(output.match(/ alive .* https:/g)).toHaveLength(3);
    } finally {
      for (const { child } of servers) child.kill();
      await Promise.all(servers.map(({ ended }) => ended));
    }
  },
  90_000,
);

testWithOpenssl(
  "an unknown authority and an expired certificate are reported in clear words",
  async () => {
    const folder = await folders.make();
    const own = new Authority(folder, "own");
    const other = new Authority(folder, "other");
    const cluster = await ProcessCluster.prepare(3);
    const [good, stranger, expired] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
    try {
      good.start(tlsSettings(good, own.issue("good"), own.cert));
      stranger.start(tlsSettings(stranger, other.issue("stranger"), other.cert));
      expired.start(tlsSettings(expired, own.issue("expired", { expired: true }), own.cert));
      await until("the node reports the unknown authority", async () =>
        /certificate was issued by an unknown authority: set CASK_SSL_CA/.test(good.output),
      );
      // The node with the expired certificate can connect to others, and so is a member, but no
      // node can send it a replica. A node that has blobs would try for a minute to meet it first.
      await until("the node with the expired certificate is a member", () => hasMet(good, own.cert, 1));
      await until("an upload reports the expired certificate", async () => {
        const { bytes } = await ask(good, "/", own.cert, Buffer.from("a blob"));
        return /certificate has expired; renew the certificate there/.test(bytes.toString());
      });
      expect(expired.output).toMatch(/CASK_SSL_CERT: .* has expired \(.*\): other nodes will refuse connections/);
    } finally {
      await cluster.stop();
    }
  },
  60_000,
);

testWithOpenssl(
  "the backup and the CLI trust the authorities of CASK_SSL_CA",
  async () => {
    const authority = new Authority(await folders.make(), "private");
    const { cert, key } = authority.issue("target");
    const paths: string[] = [];
    const target = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (req, res) => {
      paths.push(req.url ?? "");
      res.writeHead(403).end();
    });
    const [port] = await freePorts(1);
    await once(target.listen(port, "127.0.0.1"), "listening");
    const url = `https://127.0.0.1:${port}`;
    const askStatus = (env: object) =>
      once(
        spawn(process.execPath, ["dist/cli/cask.js", "status"], { env: { CASK_URL: url, ...env }, stdio: "ignore" }),
        "exit",
      );
    const cluster = await ProcessCluster.prepare(1, {
      CASK_REPLICATION: "1",
      CASK_SSL_CA: authority.cert,
      CASK_BACKUP: `s3://backups/cask endpoint=${url} every=2s`,
      AWS_ACCESS_KEY_ID: "any",
      AWS_SECRET_ACCESS_KEY: "any",
    });
    try {
      await askStatus({});
      expect(paths).toEqual([]);
      await askStatus({ CASK_SSL_CA: authority.cert });
      expect(paths).toContainEqual(expect.stringContaining("/status/"));

      await cluster.nodes[0]?.start();
      await until("the backup reaches its target", async () => paths.some((path) => path.startsWith("/backups")));
    } finally {
      await cluster.stop();
      target.close().closeAllConnections();
    }
  },
  120_000,
);
