/**
 * A header in responses to ListBuckets. It is `true` if the data comes from a MinIO volume, `unknown` on a node that
 * has not fetched the metadata yet, and otherwise missing.
 */
export const TAKEN_OVER = "x-cask-taken-over";
