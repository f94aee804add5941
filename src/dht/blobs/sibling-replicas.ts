import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { type Logger, silentLogger } from "../../core/log.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import type { ViewNode } from "../cluster/cluster-view.ts";
import type { BlobBody, ByteRange, Peer } from "../peer/peer.ts";
import { Fingerprints } from "../replica/fingerprints.ts";
import { FooterCheck } from "../replica/footer.ts";
import { ReplicaReader } from "../replica/replica-reader.ts";
import { isSmall, readVerified } from "../replica/verify.ts";
import type { StoredBlob } from "../storage/backend.ts";
import type { SiblingDrive, SiblingDrives } from "../storage/disk/sibling-drive.ts";
import { continuedBody, type OpenRest } from "./continued-body.ts";
import { getVerifiedRange } from "./verified-range.ts";

/**
 * Downloads replicas from the other drives of this machine by reading their files.
 *
 * Whatever goes wrong, the holder is asked for the same bytes in the usual way. That also tells it of damage: it reads
 * the block that has failed here, and if its replica is corrupt, it moves that to quarantine and gets a new one.
 */
export class SiblingReplicas {
  private readonly drives: SiblingDrives;
  private readonly log: Logger;
  private readonly reader: ReplicaReader;
  private readonly footers = new FooterCheck();

  constructor(drives: SiblingDrives, log: Logger) {
    this.drives = drives;
    this.log = log;
    // The drives limit the time of their calls. Judging a replica and reporting its damage are left to its holder.
    this.reader = new ReplicaReader({
      uuid: "of another drive",
      fingerprints: new Fingerprints(memorySizes().fingerprintCacheBytes / 2),
      open: async () => null,
      inTime: (work) => work,
      readInTime: (_key, read) => read,
      inTimeChunks: (_key, chunks) => chunks,
      onHashed: async () => undefined,
      log: silentLogger(),
    });
  }

  /** Returns the node's peer, or something faster that behaves like it. */
  sourceOf({ baseUrl, peer }: ViewNode): Pick<Peer, "get"> {
    const drive = this.drives.get(baseUrl);
    if (!drive) return peer;
    return {
      get: async (key, range, signal, onAbsent) => {
        const body = await this.tryOpen(drive, key, range);
        if (!body) return peer.get(key, range, signal, onAbsent);
        if (isSmall(body.sizeBytes)) return body;
        const { start, end } = range ?? { start: 0, end: body.sizeBytes - 1 };
        const openRest: OpenRest = async (from, error) => {
          this.noteFailure(key, error);
          const rest = await getVerifiedRange(peer, key, { start: from, end }, signal);
          if (rest) return rest;
          throw new CaskError("PEER_FAILED", `${baseUrl} no longer has ${key}`);
        };
        return continuedBody(body, start, openRest, { hasProgressed: true });
      },
    };
  }

  /** Returns a body that yields only verified bytes, or null if the holder must be asked. */
  private async tryOpen(drive: SiblingDrive, key: Key, range: ByteRange | undefined): Promise<BlobBody | null> {
    let blob: StoredBlob | null = null;
    let body: BlobBody | null = null;
    try {
      blob = await drive.openReplica(key);
      if (!blob) return null;
      if (!isSmall(blob.sizeBytes)) body = await this.openLarge(key, blob, range);
      else if (!range) body = bodyOf(await readVerified(await this.reader.whole(key, blob), key));
    } catch (error) {
      this.noteFailure(key, error);
    }
    if (!body) await blob?.close();
    return body;
  }

  /** Without fingerprints, the holder must hash the replica, because only it can store new ones. */
  private async openLarge(key: Key, blob: StoredBlob, range: ByteRange | undefined): Promise<BlobBody | null> {
    if (!(await this.reader.hasFingerprints(key, blob))) return null;
    const isOfFile = await this.footers.has(key, blob.sizeBytes, (start) => blob.chunks(start));
    const body = await (range ? this.reader.range(key, blob, range) : this.reader.whole(key, blob));
    return { ...body, isOfFile: async () => isOfFile };
  }

  private noteFailure(key: Key, error: unknown): void {
    this.log.debug({ key, err: error }, "could not read the file of another drive, so its node is asked");
  }
}

function bodyOf(verified: Buffer): BlobBody {
  async function* chunks() {
    yield verified;
  }
  const sizeBytes = verified.length;
  return { sizeBytes, chunks: chunks(), isVerified: true, close: () => undefined, hashed: async () => undefined };
}
