import { CaskError, hasCode } from "../../core/errors.ts";
import { type Put, tooFewReplicas } from "../../dht/blobs/put.ts";
import { rowFingerprintOf } from "../../dht/replica/fingerprints.ts";
import { encodeFooter } from "../../dht/replica/footer.ts";
import { chunksOf, closing } from "../../dht/replica/opened.ts";
import { encryptedSize } from "../encryption/cipher.ts";
import { needsKey } from "../encryption/hashes.ts";
import {
  etagOf,
  isLiveObject,
  isMultipartObject,
  type ObjectPart,
  type ObjectVersion,
} from "../metadata/object-version.ts";
import type { Content } from "../metadata/store/format/details-updates.ts";
import { ID_TIME_CHARS, idAt } from "../metadata/store/order.ts";
import { allPages } from "../metadata/store/steps.ts";
import { pendingRowOf } from "../metadata/store/versions/rewrites.ts";
import type { ListedVersion } from "../metadata/store/versions/versions.ts";
import { receiveEncrypted } from "./encrypted-upload.ts";
import { encryptedContent } from "./multipart/joined-parts.ts";
import { footerFieldsOf } from "./new-object.ts";
import { ObjectContent } from "./object-content.ts";
import type { Uses } from "./services.ts";
import type { Sidecars } from "./versions/sidecars.ts";

const ATTEMPTS_MAX_COUNT = 3;
const RANDOM_BYTES = 6;

export interface ReencryptionOptions extends Uses<"metastore" | "replicator" | "keyring" | "random" | "view"> {
  readonly put: Pick<Put, "receive" | "store">;
  readonly get: ConstructorParameters<typeof ObjectContent>[0];
  readonly sidecars?: Pick<Sidecars, "add">;
}

export interface Rewrite {
  /** The id of the master key. */
  readonly keyId: string;
  /** Yields the plaintext of a part. Called for each part in turn. */
  readonly read: (part: ObjectPart) => AsyncIterable<Uint8Array>;
  /** Called after the last part. If it throws, the version stays as it is. */
  readonly verify?: () => void;
  readonly signal: AbortSignal;
}

/** Gives versions another master key. Only their blobs change, so clients see no new version and no event. */
export class Reencryption {
  private readonly options: ReencryptionOptions;

  constructor(options: ReencryptionOptions) {
    this.options = options;
  }

  /** Lists current and noncurrent versions. Unlike a client's listing, it needs none of their keys. */
  async *versions(bucket: string, prefix: string): AsyncGenerator<readonly ListedVersion[]> {
    const { metastore, replicator } = this.options;
    await replicator.read(() => undefined, { what: "the versions" });
    yield* allPages<ListedVersion>(metastore, (rest, below) =>
      metastore.table.listVersions(bucket, { ...rest, below, prefix }),
    );
  }

  /** Returns false if the version has this key or a customer-provided one, or has ended. */
  async reencrypt(listed: ObjectVersion, keyId: string, signal: AbortSignal): Promise<boolean> {
    let version = needsKey(listed, keyId) ? this.storedIfDue(listed.id, keyId) : null;
    for (let attempt = 1; version !== null; attempt++) {
      const source = version;
      try {
        await this.rewrite(source, { keyId, signal, read: (part) => this.plaintextOf(source, part, signal) });
        return true;
      } catch (error) {
        version = this.storedIfDue(listed.id, keyId);
        if (hasCode(error, "TOO_FEW_COPIES")) throw error;
        // Other failures don't matter if the version has ended meanwhile, or another run has given it this key.
        const mayRetry = !signal.aborted && attempt < ATTEMPTS_MAX_COUNT;
        if (version !== null && !mayRetry) throw error;
      }
    }
    await this.options.sidecars?.add(listed); // an earlier run may have been interrupted before this step
    return false;
  }

  /** Returns the row as it is now, or null if it has ended or does not need this key. */
  private storedIfDue(id: string, keyId: string): ObjectVersion | null {
    const version = this.options.metastore.table.version(id);
    return isLiveObject(version) && needsKey(version, keyId) ? version : null;
  }

  /** `version`: the row as it is stored. Rejects with PRECONDITION_FAILED if it has ended or got other blobs since. */
  async rewrite(version: ObjectVersion, how: Rewrite): Promise<void> {
    const { metastore, replicator, keyring, sidecars } = this.options;
    const pendingIds: string[] = [];
    try {
      const content = await this.storeContent(version, how, pendingIds);
      how.verify?.();
      const store = async () => {
        keyring.master(how.keyId); // no row refers to the key yet, so it may have been retired
        if (await metastore.write("rewrite", version.id, version.details.parts, content)) return;
        throw new CaskError("PRECONDITION_FAILED", "the version has changed meanwhile, or its metadata is damaged");
      };
      await replicator.write({ needs: "order", store });
    } catch (error) {
      // This has no effect on the blobs of a rewrite that was stored.
      await Promise.allSettled(pendingIds.map((id) => metastore.write("abandon", id)));
      throw error;
    }
    await sidecars?.add(version);
  }

  private async *plaintextOf(version: ObjectVersion, part: ObjectPart, signal: AbortSignal) {
    const { get, keyring } = this.options;
    const content = new ObjectContent(
      get,
      { sizeBytes: part.sizeBytes, parts: [part] },
      keyring.keyOf(version)?.cipher,
    );
    using opened = closing(await content.open(signal));
    yield* chunksOf(opened);
  }

  private async storeContent(version: ObjectVersion, how: Rewrite, pendingIds: string[]): Promise<Content> {
    const { metastore, keyring, random } = this.options;
    keyring.keyOf(version); // without the former key, the hashes are unknown
    const formerMs = Number.parseInt(version.details.rewrite?.slice(0, ID_TIME_CHARS) ?? "0", 16);
    const rewrite = idAt(Math.max(metastore.clock.wallMs(), formerMs + 1)) + random.hex(RANDOM_BYTES);
    const plain = { ...version, details: { ...keyring.reveal(version).details, rewrite } };
    const stored: { details: Content }[] = [];
    for (const part of plain.details.parts) {
      const content = await this.storePart(plain, part, how, pendingIds);
      if (!isMultipartObject(version)) return { ...content, rewrite }; // its only part is all of its content
      stored.push({ details: content });
    }
    const { parts, checksums } = plain.details;
    const hashes = { parts, etag: etagOf(plain), ...(checksums && { checksums }) };
    return { ...encryptedContent(hashes, stored, keyring.master(how.keyId), random), sha1: "", rewrite };
  }

  /** `plain`: the version with the hashes of its plaintext. */
  private async storePart(
    plain: ObjectVersion,
    former: ObjectPart,
    how: Rewrite,
    pendingIds: string[],
  ): Promise<Content> {
    const { metastore, replicator, keyring, put, random } = this.options;
    const { sizeBytes } = former;
    const { sha1: plainSha1, checksums } = plain.details;
    const isWhole = !isMultipartObject(plain);
    const complete = async () => (isWhole ? { etag: etagOf(plain), ...(checksums && { checksums }) } : undefined);
    const body = { chunks: how.read(former), sizeBytes, expected: undefined, complete, isOfAnySize: true };
    using received = await receiveEncrypted(put, body, keyring.master(how.keyId), random);
    const { sha1, sentSha1, encryption } = received;
    if (received.sizeBytes !== sizeBytes || (isWhole && sentSha1 !== plainSha1)) {
      throw new CaskError("KEY_MISMATCH", "the data does not match the hash of the version");
    }
    const footer = encodeFooter({ ...footerFieldsOf(plain), sha1, sizeBytes, encryption });
    const staged = await received.seal(footer);
    const fingerprint = rowFingerprintOf(staged.stage.inMemory?.());
    const part = { key: staged.key, sizeBytes, blobBytes: encryptedSize(sizeBytes) + footer.length, fingerprint };
    const pending = pendingRowOf(plain.id, part);
    pendingIds.push(pending.id);
    await metastore.write("begin", pending);
    const { needsMajority: needsTwoZones, isLate: isBusy, isSilent } = replicator;
    const blob = await put.store(staged, { needsTwoZones, isBusy, isSilent, signal: how.signal });
    if (!blob.success) throw tooFewReplicas(blob);
    return { parts: [part], sha1, encryption };
  }
}
