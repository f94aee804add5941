import { cp, rm } from "node:fs/promises";
import { join } from "node:path";
import {
  at,
  cluster,
  heldBlobs,
  type Member,
  memberAt,
  members,
  put,
  read,
  SETTINGS,
  startMembers,
  startThreeNodes,
} from "../../support/processes/cockatiel-site.ts";
import { Namespaces, whyNoNamespaces } from "../../support/processes/namespaces.ts";
import { NodeProcess, SECRET, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

/** A node that no longer reaches anybody first doubts itself. */
const SEEN_DEAD_MAX_MS = 50_000;

describe("three new nodes", () => {
  beforeEach(startThreeNodes);
  afterEach(() => cluster.stop());

  test("uploads go on while a node is frozen, and reach it afterwards", async () => {
    at(1).node.signal("SIGSTOP");
    for (let i = 0; i < 3; i++) {
      const { status, path } = await put(at(0), `/${i}.txt`, `${i}`);
      expect(status).toBe(201);
      expect(await read(at(2), path)).toBe(`${i}`);
    }
    at(1).node.signal("SIGCONT");
    await until("node1 has all files", async () => (await heldBlobs(at(1))) === 3);
  });

  test("a node with an older disk image gets later files back, and no deleted ones", async () => {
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
});

const reason = whyNoNamespaces();
if (reason) console.warn(`skipped the tests of partitions: ${reason}`);
(reason ? describe.skip : describe)("three hosts", () => {
  const folders = new TemporaryFolders();
  let spaces: Namespaces;
  beforeAll(async () => {
    spaces = Namespaces.make(3);
    const urls = [0, 1, 2].map((i) => `http://${spaces.address(i)}:8080`);
    const folder = await folders.make();
    const hosts = urls.map((url, i) => {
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
    startMembers(hosts);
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
