import { DAY_MS } from "../../../../src/core/limits.ts";
import { sourceOfBytes } from "../../../../src/dht/peer/peer.ts";
import { readVerified } from "../../../../src/dht/replica/verify.ts";
import { BUCKET } from "../names/requests.ts";
import type { NodeRun } from "../node-run.ts";
import { isGood } from "../oracle.ts";
import type { Host } from "../sim-cluster.ts";
import type { Clients, Upload } from "./clients.ts";
import { type Site, Violation } from "./site.ts";

const NEVER = new AbortController().signal;

/** How many turns of garbage collection may pass until no node remembers a deleted object. */
const COLLECTIONS_MAX_COUNT = 20;

/**
 * Brings back an object that all nodes have garbage-collected. One drive returns with its replica and without metadata,
 * and an operator rebuilds the row from the footer. From then on, the object counts as acknowledged again.
 */
export async function reviveCollectedObject(site: Site, clients: Clients, through: NodeRun): Promise<void> {
  const { cluster } = site;
  await site.succeed("an upload", clients.upload(through, true));
  const upload = clients.acknowledged.pop() as Upload;
  const { key } = upload.blob;
  const holder = site.pick(cluster.hosts.filter(({ disk }) => isGood(disk, upload.blob)));
  const body = await site.complete("reading a replica", runOf(holder).localPeer.get(key, undefined, NEVER));
  const bytes = await site.complete("reading a replica", readVerified(body as NonNullable<typeof body>, key));

  await site.succeed("a deletion", through.objects.remove(BUCKET, upload.name));
  await forget(site, upload);

  cluster.kill(holder, "its metadata is lost", 0);
  holder.disk.metastore = undefined;
  await cluster.pass(10_000);
  const returned = runOf(holder);
  await site.succeed("putting the replica back", returned.localPeer.put(key, sourceOfBytes(bytes), NEVER));
  await site.succeed("the rebuild", rebuild(returned));
  if (!returned.shownVersion(BUCKET, upload.name)) throw new Violation(`the rebuild did not find ${upload.name}`);
  clients.acknowledged.push(upload);
  site.note("collected object revived");
}

/** Lets days pass until every node has removed the data, and purged the rows of the object and of its deletion. */
async function forget({ cluster }: Site, { name }: Upload): Promise<void> {
  const remembers = ({ metastore }: NodeRun) => metastore.table.get("SELECT 1 FROM versions WHERE name = ?", name);
  for (let turn = 0; cluster.running().some(remembers); turn++) {
    if (turn === COLLECTIONS_MAX_COUNT) throw new Violation(`${name} is never purged`);
    cluster.time.skippedMs += DAY_MS;
    await cluster.pass(3_000);
    for (const run of cluster.running()) run.worker("removal").wake();
    await cluster.pass(3_000);
  }
}

async function rebuild({ parts }: NodeRun): Promise<void> {
  for await (const _progress of parts.orphans.scan({ restore: true, bucket: null }, NEVER));
}

function runOf({ run, uuid }: Host): NodeRun {
  if (!run?.ready) throw new Violation(`${uuid} does not run`);
  return run;
}
