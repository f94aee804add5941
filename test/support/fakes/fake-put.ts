import { keyOfBytes } from "../../../src/core/key.ts";
import type { Upload } from "../../../src/dht/blobs/put.ts";

/** Stands for `Put` in tests of names. It reads no body, and stores no bytes. */
export const PUT_NOWHERE = {
  receive: async ({ complete, sha1 = "0".repeat(40) }: Partial<Upload> & { sha1?: string }) => ({
    sha1,
    sizeBytes: 1,
    digests: await complete?.(),
    seal: async (footer: Uint8Array) => ({ key: keyOfBytes(footer), stage: {} }),
    [Symbol.dispose]: () => undefined,
  }),
  store: async ({ key }: { key: string }) => ({ success: true, key, copies: [], wanted: 0 }),
  noteFailure: () => undefined,
};
