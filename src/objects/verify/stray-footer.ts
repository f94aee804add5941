/**
 * Up to version 0.5, an UploadPartCopy could write its footer into memory from which other requests were reading the
 * same source. A copy that was hashed after that matches all of its own hashes, so the footer is the only evidence.
 */

import { timeOfId } from "../../metadata/store/order.ts";

/** Follows the id in the footer of a part. Only a part can end, and so have its footer, in the middle of its source. */
const MARKER = Buffer.from('","part":1,"name":"parts/');
const ID_CHARS = 32;
const PATTERN_BYTES = ID_CHARS + MARKER.length;

export interface StrayFooter {
  /** The position of its id in the content. */
  readonly offset: number;
  /** When the upload of its part began. */
  readonly begunMs: number;
}

/** Searches a stream for the first footer of a multipart upload's part. */
export class StrayFooterSearch {
  found: StrayFooter | null = null;
  private searchedBytes = 0;
  /** The last bytes so far, because a footer may span chunks. */
  private tail = Buffer.alloc(0);

  update(chunk: Uint8Array): void {
    if (this.found) return;
    const window = Buffer.concat([this.tail, chunk]);
    this.found = firstFooterIn(window, this.searchedBytes - this.tail.length);
    this.tail = window.subarray(-PATTERN_BYTES);
    this.searchedBytes += chunk.length;
  }
}

function firstFooterIn(window: Buffer, windowOffset: number): StrayFooter | null {
  for (let at = window.indexOf(MARKER, ID_CHARS); at !== -1; at = window.indexOf(MARKER, at + 1)) {
    const idStart = at - ID_CHARS;
    const id = window.toString("latin1", idStart, at);
    if (!/^[0-9a-f]+$/.test(id)) continue;
    return { offset: windowOffset + idStart, begunMs: timeOfId(id) };
  }
  return null;
}
