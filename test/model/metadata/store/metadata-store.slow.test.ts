import { join } from "node:path";
import { metadataStoreConformance, openMetadataStore } from "../../../conformance/metadata-store.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

// Each store in a file starts a thread. metadata-store.test.ts checks the same rules in memory.
describe("in a file", () => {
  metadataStoreConformance(async () => openMetadataStore(join(await folders.make(), "files.sqlite")));
});
