import { createHash, randomBytes } from "node:crypto";
import { rm } from "node:fs/promises";
import { connect } from "node:net";
import {
  at,
  cluster,
  heldBlobs,
  type Member,
  members,
  put,
  read,
  startThreeNodes,
} from "../../support/processes/cockatiel-site.ts";
import { eventually, until } from "../../support/processes/processes.ts";

async function queues(member: Member) {
  const { queues } = (await (await fetch(`${member.url}/_status`)).json()) as {
    queues: Record<string, { length: number }>;
  };
  return members.filter((other) => other !== member).map(({ node }) => queues[node.url]?.length);
}

/** Uploads through node0, and reads its queues at once. */
async function putAndInspect(path: string, body: string) {
  await eventually(async () => expect(await queues(at(0))).toEqual([0, 0]));
  const oldBlobs = await at(0).node.copies.keys();
  const stored = await put(at(0), path, body);
  expect(stored.status).toBe(201);
  return { ...stored, oldBlobs, queued: await queues(at(0)) };
}

describe("three nodes", () => {
  beforeAll(startThreeNodes);
  afterAll(() => cluster.stop());

  test("every node has each uploaded file on its disk, and loses each deleted one", async () => {
    const { path, copies, oldBlobs, queued } = await putAndInspect("/foo/bar.txt", "everywhere");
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
      const { path, queued } = await putAndInspect(`/${odd}_${sha1}.txt`, "odd");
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
