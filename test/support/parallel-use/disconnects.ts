/** Clients that leave in the middle of a request, so that the server must give up what it holds for them. */
import { PassThrough } from "node:stream";
import { PutObjectCommand } from "@aws-sdk/client-s3";
import type { Client } from "./client.ts";
import { sizeOf } from "./content.ts";
import { copy } from "./copies.ts";
import { get } from "./downloads.ts";
import type { SharedObject } from "./shared-object.ts";
import type { Outcome } from "./tally.ts";

const DELAY_MAX_MS = 80;

export function disconnectDownload(client: Client, object: SharedObject): Promise<Outcome> {
  return get(client, object, client.choices.next() / 2);
}

/** The judge never learns of this upload, so it is a violation if any reader sees it. */
export async function disconnectUpload(client: Client, object: SharedObject): Promise<Outcome> {
  const { s3, choices } = client;
  const sent = client.newContent(object.isEncrypted);
  const Body = new PassThrough();
  Body.write(Buffer.concat(sent));
  const ContentLength = sizeOf(sent) + 1 + choices.below(sizeOf(sent));
  const command = new PutObjectCommand({ ...object.asDestination("incomplete"), Body, ContentLength });
  try {
    await s3.send(command, { abortSignal: AbortSignal.timeout(choices.below(DELAY_MAX_MS)) });
  } catch (error) {
    return expectAborted(error);
  }
  throw new Error("an incomplete upload was acknowledged");
}

export function disconnectCopy(client: Client, source: SharedObject): Promise<Outcome> {
  const disconnectAfterMs = client.choices.below(DELAY_MAX_MS);
  return copy(client, source, { to: client.workspace.abandoned, disconnectAfterMs }).catch(expectAborted);
}

function expectAborted(error: unknown): Outcome {
  if ((error as Error).name !== "AbortError") throw error;
  return "ok";
}
