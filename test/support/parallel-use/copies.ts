import { CopyObjectCommand } from "@aws-sdk/client-s3";
import { type Client, orStatus } from "./client.ts";
import { absent, head } from "./downloads.ts";
import type { SharedObject } from "./shared-object.ts";
import type { Outcome } from "./tally.ts";

/**
 * Chooses the version to copy, and pins it by its id or its ETag, so that the content of the copy is known exactly.
 * Returns null if the object is absent.
 */
export async function pinSource(client: Client, source: SharedObject) {
  const known = await head(client, source);
  if (!known) return null;
  const isById = known.versionId !== undefined && !client.choices.oneIn(4);
  const read = source.judge.beginRead();
  return {
    content: known.content,
    parameters: isById ? source.asSource(known.versionId) : { ...source.asSource(), CopySourceIfMatch: known.etag },
    /** Throws unless another write explains the status. */
    judgeRefusal(status: 404 | 412): Outcome {
      if (isById) throw new Error(`a copy of the version ${known.label} got ${status}`);
      if (status === 404) return absent(read);
      read.expectOtherThan(known.label);
      return "conflict";
    },
  };
}

/** After `disconnectAfterMs`, it rejects with an AbortError, and the copy may or may not take effect. */
export async function copy(
  client: Client,
  source: SharedObject,
  options: { readonly to?: SharedObject; readonly disconnectAfterMs?: number } = {},
): Promise<Outcome> {
  const { to = client.choices.pick(client.workspace.objects), disconnectAfterMs } = options;
  const pinned = await pinSource(client, source);
  if (!pinned) return "absent";
  const label = to.judge.newLabel();
  const write = to.judge.beginUpload(pinned.content, label);
  const input = { ...to.asDestination(label), ...pinned.parameters, MetadataDirective: "REPLACE" as const };
  const abort = disconnectAfterMs === undefined ? undefined : { abortSignal: AbortSignal.timeout(disconnectAfterMs) };
  const response = await orStatus(client.s3.send(new CopyObjectCommand(input), abort), 404, 412);
  if (typeof response === "number") {
    write.refuse();
    return pinned.judgeRefusal(response);
  }
  write.acknowledge();
  to.noteVersion(response.VersionId, label);
  return "ok";
}
