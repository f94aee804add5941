import { randomBytes } from "node:crypto";
import type { Key } from "../../../src/core/key.ts";
import { fetchFile, type NodeProcess, post } from "./processes.ts";

/**
 * Many concurrent clients of a node that has almost none of the blobs, because its cache is small.
 */
const CLIENTS = 48;
export const SETTINGS = { CASK_CACHE_BYTES: "0", CASK_REPLICATION: "1", CASK_MAX_REPLICATION: "1" };

export async function storeMany(node: NodeProcess, count: number): Promise<Map<Key, Buffer>> {
  const blobs = new Map<Key, Buffer>();
  for (let i = 0; i < count; i++) {
    const bytes = randomBytes(i % 20 === 0 ? 40_000 * (1 + (i % 3)) : 1 + i * 23);
    blobs.set((await post(node, bytes)).key as Key, bytes);
  }
  return blobs;
}

export async function fetchAll(node: NodeProcess, keys: readonly Key[]) {
  const answers = new Map<Key, { status: number; bytes: Buffer }>();
  const left = [...keys];
  const client = async () => {
    for (let key = left.pop(); key !== undefined; key = left.pop()) {
      answers.set(key, await fetchFile(node, key));
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
  return answers;
}
