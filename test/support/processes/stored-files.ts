import { randomBytes } from "node:crypto";
import { fetchFile, type NodeProcess, post } from "./processes.ts";

/** Stores small and large files on a node, and returns their bytes by key. */
export async function storeSome(node: NodeProcess, count = 12): Promise<Map<string, Buffer>> {
  const files = new Map<string, Buffer>();
  for (let i = 0; i < count; i++) {
    const bytes = randomBytes(i % 4 === 0 ? 1_500_000 : 1 + i * 977);
    files.set((await post(node, bytes)).key, bytes);
  }
  return files;
}

/** Expects that a node returns all files. */
export async function expectAll(node: NodeProcess, files: ReadonlyMap<string, Buffer>): Promise<void> {
  for (const [key, bytes] of files) {
    const { status, bytes: received } = await fetchFile(node, key);
    expect(status).toBe(200);
    expect(received.equals(bytes)).toBe(true);
  }
}
