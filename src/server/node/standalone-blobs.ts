import type { Key } from "../../core/key.ts";
import { BlobCounter } from "../../dht/blobs/counter.ts";
import { BlobListing } from "../../dht/blobs/listing.ts";
import { BlobVerifier } from "../../model/objects/standalone/blob-verifier.ts";
import type { NodeParts } from "./parts.ts";

/** What operators use to list, count and verify the blobs that were stored by their hash. */
export function buildStandaloneBlobs({ members, blobs, metastore, clock, log }: NodeParts) {
  const { cluster } = members;
  const { get, ownSample, ownShare } = blobs;
  const view = () => cluster.view();
  const rebuilding = () => cluster.rebuilding();
  const isDeleted = (key: Key) => metastore.isDeleted(key);
  return {
    blobListing: new BlobListing({ view, rebuilding, get, isDeleted, clock }),
    blobCounter: new BlobCounter({ view, rebuilding, ownSample, ownShare, clock, log }),
    blobVerifier: new BlobVerifier({ metastore, view, get }),
  };
}
