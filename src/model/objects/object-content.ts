import { CaskError, hasCode } from "../../core/errors.ts";
import type { Get } from "../../dht/blobs/get.ts";
import type { ByteRange } from "../../dht/peer/peer.ts";
import { JoinedChunks } from "../../dht/replica/file-chunks.ts";
import { bytesOf, chunksOf, closeOpened, firstBytes, type Opened } from "../../dht/replica/opened.ts";
import { joinedPieces } from "../../dht/replica/upload-buffers.ts";
import {
  type Cipher,
  type Decrypting,
  encryptedSize,
  HEADER_BYTES,
  SEGMENT_BYTES,
  segmentsOf,
} from "../encryption/cipher.ts";
import type { ObjectPart } from "../metadata/object-version.ts";

type Reader = Pick<Get, "getCached" | "open" | "openRange">;

/** The bytes of an object, which are verified like those of its blobs. Footers are left out. */
export class ObjectContent {
  private readonly reader: Reader;
  private readonly parts: readonly ObjectPart[];
  readonly sizeBytes: number;
  private readonly cipher: Cipher | undefined;

  constructor(
    reader: Reader,
    { sizeBytes, parts }: { readonly sizeBytes: number; readonly parts: readonly ObjectPart[] },
    cipher?: Cipher,
  ) {
    this.cipher = cipher;
    this.reader = reader;
    this.sizeBytes = sizeBytes;
    this.parts = parts;
  }

  async size(): Promise<number> {
    return this.sizeBytes;
  }

  getCached(): Opened | null {
    const [part, ...more] = this.parts;
    const opened = part && more.length === 0 ? this.reader.getCached(part.key) : null;
    return opened && this.contentOf(opened, part as ObjectPart);
  }

  async open(signal: AbortSignal): Promise<Opened> {
    const [part, ...more] = this.parts;
    if (part && more.length === 0) return this.openPart(part, signal);
    return this.openRange(this.sizeBytes, { start: 0, end: this.sizeBytes - 1 }, signal);
  }

  async openRange(_sizeBytes: number, range: ByteRange, signal: AbortSignal): Promise<Opened> {
    const partRanges = partRangesOf(this.parts, range);
    const [partRange, ...more] = partRanges;
    if (partRange && more.length === 0) return this.openPartRange(partRange, signal);
    return joined(partRanges, (each) => this.openPartRange(each, signal));
  }

  private async openPartRange({ part, range }: PartRange, signal: AbortSignal): Promise<Opened> {
    const isWhole = range.start === 0 && range.end === part.sizeBytes - 1;
    if (isWhole) return this.openPart(part, signal);
    const read = (bytes: ByteRange) =>
      this.reader.openRange(part.key, part.blobBytes, bytes, signal).catch(bytesMissing);
    if (!this.cipher) return read(range);
    const segments = segmentsOf(range, part.sizeBytes);
    const first = segments.start > 0 && (await read({ start: 0, end: HEADER_BYTES - 1 }));
    const header = first ? await bytesOf({ ...first, sizeBytes: HEADER_BYTES }) : undefined;
    return decrypted(await read(segments), this.cipher, { plainBytes: part.sizeBytes, range, header });
  }

  private contentOf(blob: Opened, part: ObjectPart): Opened {
    const { cipher } = this;
    const { sizeBytes } = part;
    if (!cipher) return withoutFooter(blob, part);
    const opened = withoutFooter(blob, { ...part, sizeBytes: encryptedSize(sizeBytes) });
    if (opened.kind !== "whole" || opened.sizeBytes > SEGMENT_BYTES)
      return decrypted(opened, cipher, { plainBytes: sizeBytes });
    try {
      return { kind: "whole", sizeBytes, bytes: cipher.decrypt(opened.bytes, "cask content") };
    } finally {
      closeOpened(opened);
    }
  }

  private async openPart(part: ObjectPart, signal: AbortSignal): Promise<Opened> {
    return this.contentOf(await this.reader.open(part.key, signal, part.fingerprint).catch(bytesMissing), part);
  }
}

function decrypted(opened: Opened, cipher: Cipher, what: Decrypting): Opened {
  const sizeBytes = what.range ? what.range.end - what.range.start + 1 : what.plainBytes;
  const chunks = cipher.decryptChunks(chunksOf(opened), what);
  return { kind: "stream", sizeBytes, chunks: joinedPieces(chunks, "download"), close: () => closeOpened(opened) };
}

/** The metadata exists, so a missing blob must not become a 404: the object may just have been overwritten. */
function bytesMissing(error: unknown): never {
  if (!hasCode(error, "NOT_FOUND")) throw error;
  throw new CaskError("DONT_KNOW", "the object exists, but no node has the bytes of the version known here", error);
}

/** A range of the data of one part. */
interface PartRange {
  readonly part: ObjectPart;
  readonly range: ByteRange;
}

function partRangesOf(parts: readonly ObjectPart[], { start, end }: ByteRange): PartRange[] {
  const partRanges: PartRange[] = [];
  let begin = 0;
  for (const part of parts) {
    const range = { start: Math.max(0, start - begin), end: Math.min(part.sizeBytes - 1, end - begin) };
    if (range.start <= range.end) partRanges.push({ part, range });
    begin += part.sizeBytes;
  }
  return partRanges;
}

/** Opens the first part now, so that missing data is reported before the response begins. */
async function joined(
  partRanges: readonly PartRange[],
  open: (partRange: PartRange) => Promise<Opened>,
): Promise<Opened> {
  const [first, ...rest] = partRanges;
  let current = first && (await open(first));
  async function* parts() {
    for (const partRange of [null, ...rest]) {
      if (partRange) current = await open(partRange);
      if (current) yield chunksOf(current);
      close();
    }
  }
  const close = () => {
    if (current) closeOpened(current);
    current = undefined;
  };
  const sizeBytes = partRanges.reduce((sum, { range }) => sum + range.end - range.start + 1, 0);
  return { kind: "stream", sizeBytes, chunks: new JoinedChunks(parts()), close };
}

function withoutFooter(opened: Opened, { key, sizeBytes, blobBytes }: ObjectPart): Opened {
  if (opened.sizeBytes !== blobBytes) {
    closeOpened(opened);
    throw new CaskError("INTERNAL", `${key} has ${opened.sizeBytes} bytes, not ${blobBytes}`);
  }
  return firstBytes(opened, sizeBytes);
}
