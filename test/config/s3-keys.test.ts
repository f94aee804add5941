import { loadConfig } from "../../src/config/config.ts";

test.each(["CASK_S3_ACCESS_KEY", "CASK_S3_SECRET_KEY"])("%s needs its counterpart and the S3 backend", (name) => {
  const s3 = { CASK_BACKEND: "s3", CASK_S3_BUCKET: "blobs" };
  expect(loadConfig(s3).warnings).toEqual([]);
  expect(() => loadConfig({ ...s3, [name]: "x" })).toThrow("is missing");
  expect(() => loadConfig({ [name]: "x" })).toThrow(`set it to s3, or remove ${name}`);
});
