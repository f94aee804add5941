import { CaskError } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { endsWithFooter } from "../../../dht/replica/footer.ts";
import { closeOpened, type Opened } from "../../../dht/replica/opened.ts";
import { isSmall } from "../../../dht/replica/verify.ts";
import type { Content } from "../../http/transfer/serve-content.ts";
import type { BlobContext } from "../../serving/blob-context.ts";

/**
 * Whether a client that may read blobs gets these bytes without a further check. The blobs of objects end with a
 * footer, and are subject to their bucket's access. For a blob that may have been deleted, `publicContent` must decide.
 */
export function mayServeAtOnce({ rules }: Pick<BlobContext, "rules">, key: Key, bytes: Buffer): boolean {
  return !endsWithFooter(bytes) && !rules.mayBeBanned(key);
}

/**
 * Clients can't fetch blobs that belong to objects, or that were deleted by their hash. Their reads save a blob from a
 * clean-up. Those of a backup don't, because it reads every blob.
 */
export function publicContent(context: BlobContext, key: Key, { isRange = false, isBackup = false } = {}): Content {
  const { get, rules } = context;
  const admit = async () => {
    await rules.assertNotBanned(key);
    if (!isBackup) await rules.noteRead(key);
  };
  return {
    getCached() {
      const opened = get.getCached(key);
      return opened && mayServeAtOnce(context, key, opened.bytes) ? opened : null;
    },
    async open(signal) {
      await admit();
      return refuseObjectData(key, await get.open(key, signal));
    },
    async openRange(sizeBytes, range, signal) {
      await admit();
      return refuseObjectData(key, await get.openRange(key, sizeBytes, range, signal));
    },
    async size(signal) {
      await admit();
      const sizeBytes = isRange ? await get.size(key, signal) : 0;
      if (!isSmall(sizeBytes)) return sizeBytes; // `openRange` refuses it
      const opened = await refuseObjectData(key, await get.open(key, signal));
      closeOpened(opened);
      return opened.sizeBytes;
    },
  };
}

async function refuseObjectData(key: Key, opened: Opened): Promise<Opened> {
  try {
    const belongsToObject = opened.kind === "stream" ? await opened.isOfFile?.() : endsWithFooter(opened.bytes);
    if (!belongsToObject) return opened;
    throw new CaskError("NOT_FOUND", `${key} is part of an object, which is read by its key`);
  } catch (error) {
    closeOpened(opened);
    throw error;
  }
}
