import { Buckets } from "../../../../src/model/buckets/buckets.ts";
import { BOSS, startPolicyNode } from "../../../support/access/policies.ts";

test("the delete marker of a late version can be removed from a bucket without versioning", async () => {
  const node = await startPolicyNode();
  const send = (line: string, body = "") => node.s3(BOSS, line, body);
  const setVersioning = (status: string) =>
    send("PUT /docs?versioning", `<VersioningConfiguration><Status>${status}</Status></VersioningConfiguration>`);
  try {
    await setVersioning("Enabled");
    const versionId = (await send("PUT /docs/late")).headers["x-amz-version-id"];
    await setVersioning("Suspended");
    await send("DELETE /docs/late");
    // From here on, it is like a new bucket whose owner has deleted an object that a crashed node has brought.
    const { settings } = Buckets.prototype;
    jest.spyOn(Buckets.prototype, "settings").mockImplementation(function (this: Buckets, bucket) {
      return { ...settings.call(this, bucket), versioning: undefined };
    });
    expect((await send("GET /docs?versions")).body).toContain("<DeleteMarker>");
    for (const id of ["null", versionId]) await send(`DELETE /docs/late?versionId=${id}`);
    expect((await send("DELETE /docs")).status).toBe(204);
  } finally {
    jest.restoreAllMocks();
    await node.stop();
  }
});
