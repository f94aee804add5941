import { SystemRandom } from "../../src/core/random.ts";
import { S3Layout } from "../../src/dht/storage/s3/layout.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";
import { type FAKE_S3, putObject, type S3Server } from "../support/s3/s3-server.ts";
import { openS3 } from "../support/s3/s3-under-test.ts";
import { backendConformance } from "./backend.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/** Runs the tests of all backends on the S3 backend, with one kind of server. */
export function s3BackendConformance(kind: typeof FAKE_S3): void {
  if (kind.missing !== null) {
    test.skip(`${kind.missing}`, () => undefined);
    return;
  }
  let server: S3Server;
  beforeAll(async () => {
    server = await kind.start();
  });
  afterAll(() => server.stop());

  backendConformance(`s3 on ${kind.name}`, async () => {
    const prefix = `node-${new SystemRandom().hex(4)}`;
    const { backend } = await openS3(server.url, { prefix, stateDir: await folders.make() });
    return { backend, damage: (key, bytes) => putObject(server.client, new S3Layout(prefix).blob(key), bytes) };
  });
}
