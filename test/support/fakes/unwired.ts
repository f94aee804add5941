import type { MetadataHooks, MetadataStore } from "../../../src/metadata/store/metadata-store.ts";
import { Wiring } from "../../../src/node/wiring.ts";

/** Returns hooks that do nothing, for a part that is tested without the rest of a node. */
export function unwired(): Wiring {
  return new Wiring();
}

/** Returns the hooks of a store, so that a test can replace one. */
export function hooksOf(metastore: MetadataStore): MetadataHooks {
  return metastore["options"].hooks;
}
