import { Readable } from "node:stream";
import type { Machine } from "../support/machines/machine.ts";
import { Choices } from "../support/parallel-use/choices.ts";
import { Client, type Workspace } from "../support/parallel-use/client.ts";
import { sharedObjects } from "../support/parallel-use/shared-object.ts";
import { put } from "../support/parallel-use/uploads.ts";

describe("a client of parallel use", () => {
  it("sends uploads that begin together to their own buckets", async () => {
    const client = new Client({} as Workspace, { host: "127.0.0.1", env: {} } as Machine, new Choices(1));
    const sent: string[] = [];
    client.s3.config.requestHandler.handle = async ({ path, headers }) => {
      sent.push(`${headers["x-amz-meta-label"]} to ${path}`);
      return { response: { statusCode: 200, headers: {}, body: Readable.from([]) } };
    };
    const objects = sharedObjects(true);
    await Promise.all(objects.map((object) => put(client, object, [])));
    expect(sent.sort()).toEqual(objects.map(({ name }) => `${name}#1 to /${name}`).sort());
  });
});
