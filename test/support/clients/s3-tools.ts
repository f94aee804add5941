import { mkdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { assertSame, type CheckedClient, type ClientRun, command, mustEqual, mustMatch } from "./client-run.ts";

/** Each tool writes through one node, and reads through another. */
export const S3_TOOLS: readonly CheckedClient[] = [
  { name: "aws-cli", command: "aws", check: checkAwsCli },
  { name: "boto3", command: "python3", library: ["python3", "-c", "import boto3"], check: checkBoto3 },
  { name: "rclone", command: "rclone", check: checkRclone },
  { name: "restic", command: "restic", check: checkRestic },
  { name: "s3cmd", command: "s3cmd", check: checkS3cmd },
];

async function checkAwsCli(run: ClientRun): Promise<string> {
  const { s3, files, folder } = run;
  const aws = (node: number, ...args: string[]) => command(run, ["aws", "--endpoint-url", s3[node] as string, ...args]);
  const back = join(folder, "back");
  await aws(0, "s3", "mb", "s3://aws");
  await aws(0, "s3", "cp", "--recursive", "--only-show-errors", files, "s3://aws/files");
  await aws(1, "s3", "sync", "--only-show-errors", "s3://aws/files", back);
  await assertSame(files, back);
  mustEqual(await aws(2, "s3", "sync", files, "s3://aws/files"), "");
  await aws(0, "s3", "cp", "--only-show-errors", "s3://aws/files/large", "s3://aws/copy");
  await aws(1, "s3", "mv", "--only-show-errors", "s3://aws/copy", join(folder, "copy"));
  await command(run, ["cmp", join(files, "large"), join(folder, "copy")]);
  const url = (await aws(0, "s3", "presign", "s3://aws/files/small")).trim();
  await command(run, ["curl", "-sSf", "-o", "presigned", url]);
  await command(run, ["cmp", join(files, "small"), "presigned"]);
  await aws(2, "s3", "rb", "--force", "s3://aws");
  mustEqual(await aws(0, "s3", "ls"), "");
  return "cp, sync, server-side copy, mv, presign, rb --force";
}

const BOTO3 = `
import os, sys, urllib.request, boto3
from boto3.s3.transfer import TransferConfig
from botocore.client import Config
one, two, files = sys.argv[1:4]
client = lambda url, **more: boto3.client("s3", endpoint_url=url, config=Config(**more))
a, b = client(one), client(two, signature_version="s3v4")
a.create_bucket(Bucket="boto")
config = TransferConfig(multipart_threshold=8 << 20, max_concurrency=4)
for name in ["one-byte", "small", "large"]:
    path = os.path.join(files, name)
    a.upload_file(path, "boto", name, Config=config, ExtraArgs={"Metadata": {"name": name}})
    content = open(path, "rb").read()
    b.download_file("boto", name, "back")
    assert open("back", "rb").read() == content, name
    assert b.head_object(Bucket="boto", Key=name)["Metadata"] == {"name": name}
    for each, query in ((a, "Signature="), (b, "X-Amz-Signature=")):
        url = each.generate_presigned_url("get_object", Params={"Bucket": "boto", "Key": name})
        assert query in url, url
        assert urllib.request.urlopen(url).read() == content, url
    b.copy({"Bucket": "boto", "Key": name}, "boto", "copy of " + name, Config=config)
    assert a.get_object(Bucket="boto", Key="copy of " + name)["Body"].read() == content
assert b.get_object(Bucket="boto", Key="large", Range="bytes=9000000-11999999")["Body"].read() == content[9_000_000:12_000_000]
url = b.generate_presigned_url("put_object", Params={"Bucket": "boto", "Key": "put"})
urllib.request.urlopen(urllib.request.Request(url, data=b"put", method="PUT"))
assert a.get_object(Bucket="boto", Key="put")["Body"].read() == b"put"
keys = [o["Key"] for page in a.get_paginator("list_objects_v2").paginate(Bucket="boto", PaginationConfig={"PageSize": 2}) for o in page["Contents"]]
assert len(keys) == 7, keys
b.delete_objects(Bucket="boto", Delete={"Objects": [{"Key": key} for key in keys]})
a.delete_bucket(Bucket="boto")
print(boto3.__version__)
`;

async function checkBoto3(run: ClientRun): Promise<string> {
  const [one, two] = run.s3;
  await command(run, ["python3", "-c", BOTO3, one, two, run.files]);
  return "multipart, presigned URLs of V2 and V4, ranges, copy, pages, delete";
}

async function checkRclone(run: ClientRun): Promise<string> {
  const { s3, files, key, secret, folder } = run;
  const remotes = s3.map((endpoint, i) => {
    return `[node${i}]\ntype = s3\nprovider = Other\nendpoint = ${endpoint}\naccess_key_id = ${key}\nsecret_access_key = ${secret}\n`;
  });
  await writeFile(join(folder, "rclone.conf"), remotes.join("\n"));
  const flags = ["--config", join(folder, "rclone.conf"), "--s3-upload-cutoff=8M", "--multi-thread-cutoff=8M"];
  const rclone = (...args: string[]) => command(run, ["rclone", ...flags, ...args]);
  await rclone("copy", files, "node0:rclone/files");
  await rclone("check", "--download", files, "node1:rclone/files");
  await rclone("copy", "node2:rclone/files", "node2:rclone/copy");
  await rclone("sync", "node1:rclone/copy", join(folder, "back"));
  await assertSame(files, join(folder, "back"));
  await rm(join(folder, "back", "small"));
  await rclone("sync", join(folder, "back"), "node0:rclone/copy");
  mustEqual((await rclone("lsf", "node1:rclone/copy")).includes("small"), false);
  await rclone("purge", "node2:rclone");
  return "copy in parts, check --download, server-side copy, sync in ranges, purge";
}

async function checkRestic(run: ClientRun): Promise<string> {
  const { s3, files, folder } = run;
  const restic = (node: number, ...args: string[]) =>
    command(run, ["restic", "-r", `s3:${s3[node]}/restic`, ...args], { env: { RESTIC_PASSWORD: "password" } });
  await restic(0, "init");
  await restic(0, "backup", files);
  await writeFile(join(folder, "more"), "more");
  await restic(1, "backup", join(folder, "more"));
  mustMatch(await restic(2, "check", "--read-data"), /no errors were found/);
  await restic(1, "restore", "latest", "--path", files, "--target", join(folder, "back"));
  await assertSame(files, join(folder, "back", files));
  await restic(2, "forget", "--keep-last", "1", "--group-by", "", "--prune");
  mustMatch(await restic(0, "check", "--read-data"), /no errors were found/);
  return "backup, check --read-data, restore, forget --prune";
}

async function checkS3cmd(run: ClientRun): Promise<string> {
  const { s3, files, folder, key, secret } = run;
  const s3cmd = (node: number, ...args: string[]) => {
    const host = new URL(s3[node] as string).host;
    const options = ["--no-ssl", "--no-progress", `--host=${host}`, `--host-bucket=${host}`];
    return command(run, ["s3cmd", ...options, `--access_key=${key}`, `--secret_key=${secret}`, ...args]);
  };
  await s3cmd(0, "mb", "s3://s3cmd");
  await s3cmd(0, "sync", `${files}/`, "s3://s3cmd/files/");
  await mkdir(join(folder, "back"));
  await s3cmd(1, "sync", "s3://s3cmd/files/", `${folder}/back/`);
  await assertSame(files, join(folder, "back"));
  await s3cmd(2, "cp", "s3://s3cmd/files/large", "s3://s3cmd/copy");
  await s3cmd(1, "get", "s3://s3cmd/copy", join(folder, "copy"));
  await command(run, ["cmp", join(files, "large"), join(folder, "copy")]);
  mustMatch(await s3cmd(0, "info", "s3://s3cmd/copy"), /FULL_CONTROL/);
  await s3cmd(0, "setacl", "--acl-public", "s3://s3cmd/files/small");
  await command(run, ["curl", "-sSf", "-o", "public", `${s3[1]}/s3cmd/files/small`]);
  await command(run, ["cmp", join(files, "small"), "public"]);
  await s3cmd(0, "del", "--recursive", "--force", "s3://s3cmd");
  await s3cmd(1, "rb", "s3://s3cmd");
  return "sync, cp with ACLs, get, info, setacl, del --recursive";
}
