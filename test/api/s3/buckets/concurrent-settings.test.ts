import { FORM, nodeWithKeys } from "../../../support/s3/node-with-keys.ts";

const { boss, clientOf, newBucket } = nodeWithKeys();
const ROUNDS_COUNT = 10;

const publish = (bucket: string) =>
  boss.http(`POST /files/${bucket}/?settings=access`, "public=all&confirmed=yes", FORM);

test("the access form keeps a Deny that is set at the same moment", async () => {
  for (let round = 0; round < ROUNDS_COUNT; round++) {
    const bucket = await newBucket();
    await boss.s3(`PUT /${bucket}/secret`, "x");
    const Statement = [
      { Effect: "Deny", Principal: "*", Action: "s3:GetObject", Resource: `arn:aws:s3:::${bucket}/secret` },
    ];
    const [denied] = await Promise.all([
      boss.http(
        `POST /files/${bucket}/?settings=policy`,
        `confirmed=yes&policy=${JSON.stringify({ Statement })}`,
        FORM,
      ),
      publish(bucket),
    ]);
    expect(denied.status).toBe(303);
    expect((await clientOf(null).s3(`GET /${bucket}/secret`)).status).toBe(403);
  }
});

test("a form that is sent twice at once succeeds twice", async () => {
  const bucket = await newBucket();
  const answers = await Promise.all([publish(bucket), publish(bucket)]);
  expect(answers.map(({ status }) => status)).toEqual([303, 303]);
});
