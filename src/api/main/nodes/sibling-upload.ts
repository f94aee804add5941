import type { IncomingMessage } from "node:http";
import { CaskError, messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { wholeNumber } from "../../../dht/peer/peer-connection.ts";
import { HEADER } from "../../../dht/peer/protocol.ts";
import type { ReceivedUpload } from "../../../dht/replica/staged-upload.ts";
import type { SiblingDrives } from "../../../dht/storage/disk/sibling-drive.ts";

/**
 * Returns the replica of a request that names a staged file in place of a body, or undefined for any other request. If
 * that file can't be read, the upload fails with PRECONDITION_FAILED, and the other node sends the bytes.
 */
export function siblingUploadOf(req: IncomingMessage, key: Key, drives: SiblingDrives): ReceivedUpload | undefined {
  const { headers, socket } = req;
  if (headers[HEADER.stagedName] === undefined) return undefined;
  const drive = drives.get(String(headers[HEADER.stagedBy]));
  const sizeBytes = wholeNumber(String(headers[HEADER.blobSize]));
  if (!drive || sizeBytes === null) throw sendBytes("it is not on a drive of this machine");
  const staged = drive.readStaged({ name: String(headers[HEADER.stagedName]), key, sizeBytes });
  async function* chunks(): AsyncGenerator<Uint8Array> {
    try {
      for await (const chunk of staged) {
        yield chunk;
        if (socket.destroyed) throw new Error("the other node has canceled the request");
      }
    } catch (error) {
      throw sendBytes(messageOf(error));
    }
  }
  return { chunks: chunks(), sizeBytes, expected: key, complete: async () => undefined };
}

function sendBytes(reason: string): CaskError {
  return new CaskError("PRECONDITION_FAILED", `the staged file can't be read, so send its bytes: ${reason}`);
}
