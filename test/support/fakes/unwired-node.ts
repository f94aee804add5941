import type { MetadataHooks, MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import { Wiring } from "../../../src/server/node/wiring.ts";

/** Like `unwired`, for the parts above the blob cluster. */
export function unwiredNode(): Wiring {
  return new Wiring();
}

/** Returns the hooks of a store, so that a test can replace one. */
export function hooksOf(metastore: MetadataStore): MetadataHooks {
  return metastore["options"].hooks;
}
