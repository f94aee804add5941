import { forEachOf } from "../../../../src/core/async/concurrently.ts";
import type { Host } from "../sim-cluster.ts";
import { Bucket, requestOf } from "./bucket.ts";
import { allowDownloads, createBucket } from "./bucket-actions.ts";
import { deletionOf, putOther } from "./object-actions.ts";
import { type Site, Violation } from "./site.ts";

const UPLOADS_AT_ONCE_COUNT = 32;
/** Enough that the rows of the deletion fill several parts of an answer between nodes. */
const BATCH_KEYS_COUNT = 300;
/** The time that a healthy node takes to store such an answer. */
const BATCH_COMMIT_MS = 30;

/** Uploads to a bucket that only the cluster has and nobody compares. Resolves with the keys. */
export async function uploadFiller(site: Site, host: Host, count: number): Promise<string[]> {
  const keys = Array.from({ length: count }, () => site.random.hex(6));
  await forEachOf(keys, UPLOADS_AT_ONCE_COUNT, async (key) => {
    const { status, body } = await site.send(host, requestOf("main", `PUT /files/filler/${key}`, { body: key }));
    const isExcused = status === 503 && site.hasFault;
    if (status !== 201 && !isExcused) throw new Violation(`an upload through ${host.uuid} got ${status}: ${body}`);
  });
  return keys;
}

/** Anonymous clients download from a public bucket through every node, while another bucket is emptied. */
export async function downloadDuringBatchDelete(site: Site): Promise<void> {
  const writer = site.pick(site.voters);
  const bucket = new Bucket(site, "public");
  for (const action of [createBucket, allowDownloads, putOther]) await bucket.perform(action, writer);
  const keys = await uploadFiller(site, writer, BATCH_KEYS_COUNT);

  // The writer's deletions share one group commit, which the simulator would otherwise charge for each of them.
  for (const host of site.listening) site.setCommitTime(host, host === writer ? 0 : BATCH_COMMIT_MS);

  let isDeleting = true;
  const deleteAll = async () => {
    const { body } = await site.send(writer, requestOf("s3", "POST /filler?delete", { body: deletionOf(keys) }));
    if (body.match(/<Deleted>/g)?.length !== keys.length)
      throw new Violation(`a batch delete failed: ${body.slice(-500)}`);
    // Learners get the rows after the answer.
    await site.clock.sleep(BATCH_COMMIT_MS);
    isDeleting = false;
  };
  const keepDownloading = async (host: Host) => {
    while (isDeleting) {
      await bucket.judge.compare(host, requestOf("s3", `GET ${bucket.otherObject}`, { who: null }));
      site.note("download during a batch delete");
      await site.clock.sleep(4);
    }
  };
  await Promise.all([deleteAll(), ...site.listening.map(keepDownloading)]);
  for (const host of site.listening) site.setCommitTime(host);
}
