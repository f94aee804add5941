import { rmSync } from "node:fs";
import { join } from "node:path";
import type { MissingBlobsAnswer } from "../../../../src/api/schemas/backup.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { HEADER } from "../../../../src/dht/peer/protocol.ts";
import { FATES, type Fate } from "../../../../src/dht/replica/blob-fates.ts";
import { AS_OPERATOR, DiskNodes } from "../../../support/processes/disk-nodes.ts";
import { until } from "../../../support/processes/processes.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
let nodes: DiskNodes;
let root: string;
beforeAll(async () => {
  root = await folders.make();
  nodes = await DiskNodes.start(root, 1);
});
afterAll(async () => {
  await nodes.stop();
  await folders.removeAll();
});

function send(method: string, path: string, body?: string, headers = {}): Promise<Response> {
  return fetch(nodes.urls[0] + path, { method, body: body ?? null, headers: { ...AS_OPERATOR, ...headers } });
}

async function isGivenUp(key: string, fields = {}): Promise<boolean> {
  const answer = await send("POST", "/backup/missing/", JSON.stringify({ keys: [key], ...fields }));
  return ((await answer.json()) as MissingBlobsAnswer).given_up.length > 0;
}

async function cleanUp(key: string): Promise<void> {
  await (await nodes.cask.beginCleanUp({ olderThanMs: 0, upTo: 1 })).delete([key]);
}

async function reportLost(key: string): Promise<void> {
  await nodes.loseWithoutTrace(key);
  await isGivenUp(key);
}

/** Each gives a stored blob its fate, and leaves it without a replica. The other three take an object or a second node. */
const ENDINGS = {
  banned: (key) => send("DELETE", `/file/${key}/`),
  marked: (key) => cleanUp(key).then(() => nodes.loseWithoutTrace(key)),
  tombstone: (key) => cleanUp(key).then(() => cleanUp(key)),
  missing: reportLost,
  acceptedLoss: (key) => reportLost(key).then(() => isGivenUp(key, { accept_loss: true })),
  quarantined: (key) => nodes.quarantine(key),
  vanished: async (key) => rmSync(join(root, "node0", "sha1", key.slice(5, 7), key.slice(7))),
} satisfies Partial<Record<Fate, (key: string) => Promise<unknown>>>;

test.each(Object.keys(ENDINGS) as (keyof typeof ENDINGS)[])(
  "a node treats the fate %s as the table says",
  async (fate) => {
    const end = async (content: string) => {
      const { key } = await nodes.cask.store(content);
      await ENDINGS[fate](key);
      await until("the replica is gone", async () => nodes.holdersOf(key).length === 0);
    };
    const uploaded = `${fate} and uploaded`;
    const repaired = `${fate} and repaired`;
    const key = keyOfBytes(Buffer.from(repaired));
    await end(uploaded);
    const upload = await send("POST", "/", uploaded);
    await end(repaired);
    const excusesLoss = await isGivenUp(key);
    const repair = await send("PUT", `/local/${key}/`, repaired, { [HEADER.purpose]: "repair" });
    expect({ refusesUpload: !upload.ok, refusesRepair: !repair.ok, excusesLoss }).toEqual(FATES[fate]);
  },
);
