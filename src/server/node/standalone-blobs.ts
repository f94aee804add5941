import { BlobCounter } from "../../dht/blobs/counter.ts";
import { BlobListing } from "../../dht/blobs/listing.ts";
import { BlobVerifier } from "../../model/objects/standalone/blob-verifier.ts";
import type { NodeParts } from "./parts.ts";

/** What operators use to list, count and verify the blobs that were stored by their hash. */
export function buildStandaloneBlobs({ members, blobs, metastore, clock, log }: NodeParts) {
  const { cluster } = members;
  const { get } = blobs;
  const view = () => cluster.view();
  const rebuilding = () => cluster.rebuilding();
  const blobListing = new BlobListing({ view, rebuilding, get, isDeleted: (key) => metastore.isDeleted(key), clock });
  return {
    blobListing,
    blobCounter: new BlobCounter({ listing: blobListing, clock, log }),
    blobVerifier: new BlobVerifier({ metastore, view, get }),
  };
}
