import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { S3 } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { freePorts } from "../processes/free-ports.ts";
import { type CheckedClient, type ClientRun, command, withServer } from "./client-run.ts";

/** Runs the commands of docs/moving.md, and checks what it says about the result. */
export const MOVE: CheckedClient = { name: "minio", command: "minio", library: ["rclone", "version"], check };

const NAMES = ["one-byte", "small", "folder/with space + ü", "folder/medium"];
const HEADERS = {
  ContentType: "image/x-test",
  CacheControl: "max-age=5",
  ContentDisposition: "inline",
  ContentLanguage: "de",
};

async function check(run: ClientRun): Promise<string> {
  const address = `127.0.0.1:${await freePorts(1)}`;
  const env = { MINIO_ROOT_USER: run.key, MINIO_ROOT_PASSWORD: run.secret, MINIO_BROWSER: "off", MINIO_UPDATE: "off" };
  const url = `http://${address}/minio/health/cluster`;
  await withServer(run, ["minio", "server", "--address", address, "data"], { url, env }, () =>
    move(run, `http://${address}`),
  );
  return "rclone to cask and back: names, bytes, times, types, headers and metadata";
}

async function move(run: ClientRun, minioUrl: string): Promise<void> {
  const { key, secret } = run;
  const credentials = { accessKeyId: key, secretAccessKey: secret };
  const at = (endpoint: string) => new S3({ endpoint, region: "us-east-1", forcePathStyle: true, credentials });
  const minio = at(minioUrl);
  const cask = at(run.s3[1]);
  await minio.createBucket({ Bucket: "photos" });
  for (const Key of NAMES) {
    const file = { Key, Body: await readFile(join(run.files, Key)), Metadata: { owner: "Ann" }, Tagging: "a=1" };
    await new Upload({ client: minio, params: { Bucket: "photos", ...file, ...HEADERS } }).done();
  }
  const keys = { MINIO_KEY: key, MINIO_SECRET: secret, NEW_KEY: key, NEW_SECRET: secret };
  const env = { MINIO_S3: minioUrl, NEW_S3: run.s3[0], ...keys };
  const [, section = ""] = /^## From MinIO(.*?)^## /ms.exec(await readFile("docs/moving.md", "utf8")) ?? [];
  for (const [, lines = ""] of section.matchAll(/```sh\n(.*?)```/gs)) {
    await command(run, ["sh", "-ec", lines], { env });
  }
  const listed = async (place: string) =>
    (await command(run, ["rclone", "lsf", "-R", "--files-only", "--format", "pst", place])).split("\n").sort();
  for (const [remote, s3, Bucket] of [
    ["cask", cask, "photos"],
    ["minio", minio, "photos-back"],
  ] as const) {
    assert.deepEqual(await listed(`${remote}:${Bucket}`), await listed("minio:photos"));
    for (const Key of NAMES) {
      const { Body, Metadata, TagCount = 0, ...headers } = await s3.getObject({ Bucket, Key });
      assert.equal(
        hash("sha1", (await Body?.transformToByteArray()) ?? ""),
        hash("sha1", await readFile(join(run.files, Key))),
      );
      assert.deepEqual(headers, { ...headers, ...HEADERS });
      assert.deepEqual([Metadata?.["owner"], typeof Metadata?.["mtime"], TagCount], ["Ann", "string", 0]);
    }
  }
}
