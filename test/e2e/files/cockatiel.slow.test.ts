import { createHash, randomBytes } from "node:crypto";
import { cp, rm } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { nightly } from "../../support/long-run.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { Namespaces, whyNoNamespaces } from "../../support/processes/namespaces.ts";
import { eventually, NodeProcess, ProcessCluster, SECRET, until } from "../../support/processes/processes.ts";
import { withoutStall } from "../../support/processes/stalls.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const SETTINGS = { CASK_REPLICATION: "all", CASK_WRITE_QUORUM: "1" } as const;

/** A node that no longer reaches anybody first doubts itself. */
const SEEN_DEAD_MAX_MS = 50_000;

/** A node and its port for clients of Cockatiel. */
interface Member {
  readonly node: NodeProcess;
  readonly url: string;
  start(): void;
}

function memberAt(node: NodeProcess, host: string, port: number): Member {
  const start = () => node.start({ CASK_COCKATIEL_PORT: String(port) });
  return { node, url: `http://${host}:${port}`, start };
}

let members: Member[];

const at = (i: number) => members[i] as Member;

async function put(member: Member, path: string, body: string) {
  const answer = await fetch(member.url + path, { method: "PUT", body, redirect: "manual" });
  const { status, headers } = answer;
  return { status, path: headers.get("location") as string, copies: headers.get("x-cask-copies") };
}

async function read(member: Member, path: string): Promise<string | number> {
  const answer = await fetch(member.url + path);
  return answer.ok ? answer.text() : answer.status;
}

async function queues(member: Member) {
  const { queues } = (await (await fetch(`${member.url}/_status`)).json()) as {
    queues: Record<string, { length: number }>;
  };
  return members.filter((other) => other !== member).map(({ node }) => queues[node.url]?.length);
}

/** Uploads through node0, and reads its queues at once. A repeated upload gets a prefix, so that it is a new object too. */
function putWithoutStall(path: string, body: string) {
  const untilQueuesAreEmpty = () => eventually(async () => expect(await queues(at(0))).toEqual([0, 0]));
  return withoutStall(untilQueuesAreEmpty, async (attempt) => {
    const prefix = attempt === 1 ? "" : `/attempt${attempt}`;
    const oldBlobs = await at(0).node.copies.keys();
    const stored = await put(at(0), prefix + path, body);
    expect(stored.status).toBe(201);
    return { ...stored, oldBlobs, queued: await queues(at(0)) };
  });
}

async function heldBlobs({ node }: Member): Promise<number> {
  return (await node.copies.sizes()).size;
}

let cluster: ProcessCluster;

async function startThreeNodes(): Promise<void> {
  cluster = await ProcessCluster.prepare(3, SETTINGS);
  const ports = await freePorts(3);
  members = cluster.nodes.map((node, i) => memberAt(node, "127.0.0.1", ports[i] as number));
  for (const member of members) member.start();
  await cluster.untilComplete();
}

describe("three nodes", () => {
  beforeAll(startThreeNodes);
  afterAll(() => cluster.stop());

  test("every node has each uploaded file on its disk, and loses each deleted one", async () => {
    const { path, copies, oldBlobs, queued } = await putWithoutStall("/foo/bar.txt", "everywhere");
    expect(copies).toBe("3/3");
    expect(queued).toEqual([0, 0]);
    for (const member of members) {
      expect(await read(member, path)).toBe("everywhere");
      const newBlobs = [...(await member.node.copies.keys())].filter((key) => !oldBlobs.has(key));
      expect(newBlobs).toHaveLength(1);
    }
    expect((await fetch(at(1).url + path, { method: "DELETE" })).status).toBe(200);
    for (const member of members) expect(await read(member, path)).toBe(404);
  });

  test("files with odd names reach all nodes, and hold nothing up", async () => {
    const sha1 = createHash("sha1").update("odd").digest("hex");
    for (const odd of ["a b", "%2e%2e", "http:%2f%2fhost%2f", "%F0%9F%A6%9C", "%22%27%5C%3Cb%3E", "x".repeat(900)]) {
      const { path, queued } = await putWithoutStall(`/${odd}_${sha1}.txt`, "odd");
      expect(queued).toEqual([0, 0]);
      for (const member of members) expect(await read(member, path)).toBe("odd");
    }
  });

  test("an upload that a crash interrupts leaves no file", async () => {
    const half = "half".repeat(2 ** 20);
    const path = `/half_${createHash("sha1").update(half).digest("hex")}.txt`;
    const { hostname, port } = new URL(at(0).url);
    const socket = connect(Number(port), hostname).on("error", () => undefined);
    socket.write(`PUT ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${2 * half.length}\r\n\r\n${half}`);
    await until("the upload has begun", async () => (await at(0).node.staged()).length > 0);
    await at(0).node.kill();
    at(0).start();
    await cluster.untilMet();
    for (const member of members) expect(await read(member, path)).toBe(404);
    expect(await put(at(0), path, half)).toMatchObject({ status: 201, path });
  });

  test("a large upload takes little memory", async () => {
    const piece = randomBytes(2 ** 20);
    const before = at(0).node.memoryBytes();
    let most = 0;
    const body = new ReadableStream({
      pull(controller) {
        most = Math.max(most, at(0).node.memoryBytes());
        controller.enqueue(piece);
        if (++sent === 256) controller.close();
      },
    });
    let sent = 0;
    const init = { method: "PUT", body, duplex: "half", redirect: "manual" } as RequestInit;
    expect((await fetch(`${at(0).url}/large.bin`, init)).status).toBe(201);
    expect(most - before).toBeLessThan(128 * 2 ** 20);
  });
});

describe("three new nodes", () => {
  beforeEach(startThreeNodes);
  afterEach(() => cluster.stop());

  test("an upload succeeds while all other nodes are down, and reaches them within seconds of their return", async () => {
    await Promise.all([at(1).node.kill(), at(2).node.kill()]);
    const { status, path, copies } = await put(at(0), "/alone.txt", "alone");
    expect(status).toBe(201);
    expect(copies).toBe("1/3");
    expect(await queues(at(0))).toEqual([1, 1]);
    at(1).start();
    await until("node1 has the name and the bytes", async () => {
      return (await queues(at(0)))[0] === 0 && (await heldBlobs(at(1))) === 1;
    });
    await at(0).node.kill();
    // A record is visible on the disk before it is synced, and is served only afterwards.
    let answer: string | number = 503;
    const isDefinite = async () => {
      answer = await read(at(1), path).catch(String);
      return answer !== 503;
    };
    await until("node1 has a definite answer", isDefinite, 10_000);
    expect(answer).toBe("alone");
  });

  test("a deletion applies to a file that only an unreachable node has", async () => {
    await Promise.all([at(1).node.kill(), at(2).node.kill()]);
    const { path } = await put(at(0), "/foo/bar.txt", "deleted elsewhere");
    await at(0).node.kill();
    at(1).start();
    await until("node1 has started", async () => (await read(at(1), path)) === 503);
    expect((await fetch(at(1).url + path, { method: "DELETE" })).status).toBe(200);
    expect(await read(at(1), path)).toBe(404);
    at(0).start();
    await until("the deletion has arrived", async () => (await read(at(0), path)) === 404);
    expect(await read(at(1), path)).toBe(404);
  });

  nightly(test)("uploads go on while a node is frozen, and reach it afterwards", async () => {
    at(1).node.signal("SIGSTOP");
    for (let i = 0; i < 3; i++) {
      const { status, path } = await put(at(0), `/${i}.txt`, `${i}`);
      expect(status).toBe(201);
      expect(await read(at(2), path)).toBe(`${i}`);
    }
    at(1).node.signal("SIGCONT");
    await until("node1 has all files", async () => (await heldBlobs(at(1))) === 3);
  });

  nightly(test)("a node with an older disk image gets later files back, and no deleted ones", async () => {
    const deleted = await put(at(0), "/deleted.txt", "deleted later");
    await at(2).node.stop();
    const image = join(at(2).node.root, "..", "image");
    await cp(at(2).node.root, image, { recursive: true });
    at(2).start();
    await cluster.untilMet();
    const later = await put(at(2), "/later.txt", "stored later");
    await fetch(at(2).url + deleted.path, { method: "DELETE" });
    await at(2).node.kill();
    await rm(at(2).node.root, { recursive: true });
    await cp(image, at(2).node.root, { recursive: true });
    at(2).start();
    await until("node2 serves files", async () => (await read(at(2), later.path)) === "stored later");
    expect(await read(at(2), deleted.path)).toBe(404);
    await until("node2 has the bytes again", async () => (await heldBlobs(at(2))) === 2);
  });

  test("a node that lost its data folder never says that a file is absent, and gets all files back", async () => {
    const { path } = await put(at(0), "/kept.txt", "kept");
    await at(2).node.kill();
    await rm(at(2).node.root, { recursive: true });
    at(2).start();
    const answers = new Set<string | number>();
    await until("node2 has the bytes again", async () => {
      answers.add(await read(at(2), path));
      return answers.has("kept") && (await heldBlobs(at(2))) === 1;
    });
    expect([...answers].filter((answer) => answer !== 503)).toEqual(["kept"]);
  });
});

const reason = whyNoNamespaces();
if (reason) console.warn(`skipped the tests of partitions: ${reason}`);
nightly(reason ? describe.skip : describe)("three hosts", () => {
  const folders = new TemporaryFolders();
  let spaces: Namespaces;
  beforeAll(async () => {
    spaces = Namespaces.make(3);
    const urls = [0, 1, 2].map((i) => `http://${spaces.address(i)}:8080`);
    const folder = await folders.make();
    members = urls.map((url, i) => {
      const settings = {
        ...SETTINGS,
        CASK_PORT: "8080",
        CASK_HOST: spaces.address(i),
        CASK_BASE_URL: url,
        CASK_UUID: `node${i}`,
        CASK_DISK_BACKEND_ROOT: join(folder, `node${i}`),
        CASK_NEIGHBORS: urls.filter((other) => other !== url).join(","),
        CASK_CLUSTER_SECRET: SECRET,
        CASK_GOSSIP_PROFILE: "local",
        CASK_KEEP_FREE: "1MiB",
      } as const;
      return memberAt(new NodeProcess(`node${i}`, settings, spaces.prefix(i)), spaces.address(i), 8081);
    });
    for (const member of members) member.start();
    for (const member of members) await untilSeen(member, "alive");
  });
  afterAll(async () => {
    await Promise.all(members.map(({ node }) => node.kill()));
    spaces.remove();
    await folders.removeAll();
  });

  const untilSeen = ({ node }: Member, wanted: string) =>
    until(
      `${node.name} sees both others as ${wanted}`,
      async () => {
        const { members: others } = await node.status();
        return others.filter(({ state }) => state === wanted).length === 2;
      },
      SEEN_DEAD_MAX_MS,
    );

  /** Waiting for an unreachable node takes a second each time, so one quicker upload proves that it has ended. */
  const untilUploadsDoNotWait = (member: Member) =>
    until("an upload does not wait for unreachable nodes", async () => {
      const begunMs = performance.now();
      const { status } = await put(member, "/more.txt", `more at ${begunMs}`);
      return status === 201 && performance.now() - begunMs < 900;
    });

  test("a file reaches a node that its uploader can't reach, through a third one", async () => {
    spaces.partition([0], [2]);
    const { status, path } = await put(at(0), "/foo/bar.txt", "through node1");
    expect(status).toBe(201);
    await until("node2 has the file", async () => (await read(at(2), path)) === "through node1");
    await untilUploadsDoNotWait(at(0));
  });

  test("a node that is cut off from all others accepts uploads without delay", async () => {
    spaces.partition([0], [1, 2]);
    await untilSeen(at(0), "dead");
    expect(await put(at(0), "/alone.txt", "alone")).toMatchObject({ status: 201, copies: "1/3" });
    await untilUploadsDoNotWait(at(0));
  }, 120_000);
});
