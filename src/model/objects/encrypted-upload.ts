import { createHash } from "node:crypto";
import type { Random } from "../../core/random.ts";
import type { Put, Upload } from "../../dht/blobs/put.ts";
import type { BlobSource } from "../../dht/peer/peer.ts";
import type { Encrypted } from "../../dht/replica/footer.ts";
import { contentChunks } from "../../dht/replica/opened.ts";
import { type ReceivedBody, type ReceivedUpload, tooLarge } from "../../dht/replica/staged-upload.ts";
import { joinedPieces } from "../../dht/replica/upload-buffers.ts";
import { encryptedSize, plainSize } from "../encryption/cipher.ts";
import { encryptHashes } from "../encryption/hashes.ts";
import type { EncryptionRequest } from "../encryption/key-selector.ts";
import type { ContentKey } from "../encryption/keyring.ts";
import { observed } from "./new-object.ts";

/**
 * How to encrypt a body. Encryption keys are passed with the body, because the fields of `NewObject` reach the disk.
 */
export interface EncryptionOptions {
  readonly requested?: EncryptionRequest;
  /** An encryption key that is chosen already, as for a part of a multipart upload. */
  readonly key?: ContentKey | undefined;
  /** The body is ciphertext, as in a backup. */
  readonly encrypted?: Encrypted | undefined;
}

export type ObjectBody = Upload & EncryptionOptions;

/** `sizeBytes` is that of the plaintext. `sha1` and `digests` may be stored. */
export interface ReceivedObject extends ReceivedBody {
  readonly encryption?: Encrypted;
  /** The hash of the plaintext, if ciphertext is stored. The caller compares it with the expected one. */
  readonly sentSha1?: string;
  readonly plainOf?: (blob: BlobSource) => BlobSource;
}

type Receiver = Pick<Put, "receive">;

/** Receives a body that is encrypted already. Its object's size follows from the length of the ciphertext. */
export async function receiveCiphertext(put: Receiver, body: Upload, encryption: Encrypted): Promise<ReceivedObject> {
  const plainBytes = plainSize(body.sizeBytes ?? 0);
  return { ...(await put.receive(body)), sizeBytes: plainBytes, digests: undefined, encryption };
}

/**
 * Receives a body and encrypts it on the way, so that only ciphertext reaches the stage.
 *
 * The client knows only the plaintext, and the stage only the ciphertext, which is longer. So the upload limit and the
 * object's size count plaintext here, while the stage is told the length of the ciphertext. A hash of the plaintext
 * would let anybody who reads the disk confirm a guess of the content. The ETag and the checksums are therefore
 * encrypted too, and `digests` stays empty.
 */
export async function receiveEncrypted(
  put: Receiver,
  body: Upload,
  { cipher, label }: ContentKey,
  random: Random,
): Promise<ReceivedObject> {
  const hash = createHash("sha1");
  let plainBytes = 0;
  const received = await put.receive(body, (plainMaxBytes): ReceivedUpload => {
    const update = (plaintext: Uint8Array) => {
      plainBytes += plaintext.length;
      if (plainBytes > plainMaxBytes) throw tooLarge(plainMaxBytes);
      hash.update(plaintext);
      return plaintext;
    };
    const ciphertext =
      "whole" in body
        ? { whole: async () => cipher.encrypt(update(await body.whole()), "cask content", random) }
        : { chunks: joinedPieces(cipher.encryptChunks(observed(body.chunks, [{ update }]), random), "upload") };
    const expectedCipherBytes = body.sizeBytes === undefined ? undefined : encryptedSize(body.sizeBytes);
    return { ...ciphertext, sizeBytes: expectedCipherBytes, expected: undefined, complete: body.complete };
  });
  const cipherBytes = received.sizeBytes;
  const sentSha1 = hash.digest("hex");
  const encryption = { ...label, hashes: encryptHashes({ sha1: sentSha1, ...received.digests }, cipher, random) };
  const plainOf = (blob: BlobSource) => ({
    sizeBytes: plainBytes,
    read: () => cipher.decryptChunks(contentChunks(blob.read(), cipherBytes), { plainBytes }),
  });
  return { ...received, sizeBytes: plainBytes, digests: undefined, encryption, sentSha1, plainOf };
}
