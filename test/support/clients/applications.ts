import { hash } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePorts } from "../processes/free-ports.ts";
import { sendSigned } from "../s3/signed-request.ts";
import { type CheckedClient, type ClientRun, command, mustEqual, mustMatch, withServer } from "./client-run.ts";

/** With the settings that docs/s3.md names. The package `minio` is also found through NODE_PATH. */
export const APPLICATIONS: readonly CheckedClient[] = [
  { name: "opentofu", command: "tofu", check: checkOpenTofu },
  { name: "registry", command: "docker-registry", check: checkRegistry },
  { name: "minio-js", command: null, library: ["node", "-e", "require('minio')"], check: checkMinioJs },
  { name: "django-storages", command: null, library: ["python3", "-c", "import storages"], check: checkDjango },
];

function send({ s3, key, secret }: ClientRun, method: string, path: string, body = "") {
  return sendSigned(s3[2], { method, path, body }, { name: key, secret });
}

async function checkOpenTofu(run: ClientRun): Promise<string> {
  const small = join(run.files, "small");
  await send(run, "PUT", "/tofu");
  const backend = {
    bucket: "tofu",
    key: "state",
    region: "us-east-1",
    endpoints: { s3: run.s3[0] },
    use_path_style: true,
    encrypt: true,
    use_lockfile: true,
    skip_credentials_validation: true,
    skip_requesting_account_id: true,
    skip_metadata_api_check: true,
  };
  const value = await readFile(small, "base64");
  const main = { terraform: { backend: { s3: backend } }, output: { bytes: { value } } };
  await writeFile(join(run.folder, "main.tf.json"), JSON.stringify(main));
  const tofu = (...args: string[]) => command(run, ["tofu", ...args]);
  await tofu("init");
  await send(run, "PUT", "/tofu/state.tflock", '{"ID":"colleague"}');
  mustMatch(await tofu("apply", "-auto-approve").catch(String), /Error acquiring the state lock/);
  await tofu("force-unlock", "-force", "colleague");
  await tofu("apply", "-auto-approve");
  mustEqual(await tofu("output", "-raw", "bytes"), value);
  mustEqual(JSON.parse((await send(run, "GET", "/tofu/state")).body).outputs.bytes.value, value);
  mustEqual((await send(run, "GET", "/tofu/state.tflock")).status, 404);
  return "state with encrypt, a lock file that excludes others, force-unlock";
}

async function checkRegistry(run: ClientRun): Promise<string> {
  await send(run, "PUT", "/registry");
  const addr = `127.0.0.1:${await freePorts(1)}`;
  const s3 = { bucket: "registry", region: "us-east-1", regionendpoint: run.s3[0], forcepathstyle: true };
  const storage = { s3: { ...s3, accesskey: run.key, secretkey: run.secret } };
  await writeFile(join(run.folder, "config.yml"), JSON.stringify({ version: "0.1", storage, http: { addr } }));
  const url = `http://${addr}/v2/`;
  await withServer(run, ["docker-registry", "serve", "config.yml"], { url }, async () => {
    const type = "application/vnd.oci.image";
    const config = { mediaType: `${type}.config.v1+json`, ...(await pushAndPull(url, Buffer.from("{}"))) };
    const layer = await pushAndPull(url, await readFile(join(run.files, "large")));
    const mediaType = `${type}.manifest.v1+json`;
    const body = JSON.stringify({
      schemaVersion: 2,
      mediaType,
      config,
      layers: [{ mediaType: `${type}.layer.v1.tar`, ...layer }],
    });
    const headers = { "content-type": mediaType, accept: mediaType };
    await fetchOk(`${url}app/manifests/latest`, { method: "PUT", headers, body });
    mustEqual(await (await fetchOk(`${url}app/manifests/latest`, { headers })).text(), body);
    mustEqual(await (await fetchOk(`${url}_catalog`)).json(), { repositories: ["app"] });
  });
  return "push in chunks, pull by redirect, manifest, catalog";
}

/** In two chunks, so that the registry continues an upload in parts. */
async function pushAndPull(url: string, bytes: Buffer) {
  const digest = `sha256:${hash("sha256", bytes)}`;
  const next = async (at: string, init: RequestInit) => (await fetchOk(at, init)).headers.get("location") as string;
  let location = await next(`${url}app/blobs/uploads/`, { method: "POST" });
  for (const body of [bytes.subarray(0, bytes.length / 2), bytes.subarray(bytes.length / 2)]) {
    location = await next(location, { method: "PATCH", body });
  }
  const pulled = await fetchOk(await next(`${location}&digest=${digest}`, { method: "PUT" }));
  mustEqual([pulled.redirected, bytes.equals(await pulled.bytes())], [true, true]);
  return { digest, size: bytes.length };
}

async function fetchOk(url: string, init: RequestInit = {}): Promise<Response> {
  const response = await fetch(url, init);
  if (response.ok) return response;
  throw new Error(`${url}: ${response.status} ${await response.text()}`);
}

const MINIO_JS = `
const assert = require("node:assert"), { Client } = require("minio"), { buffer } = require("node:stream/consumers");
const [one, two, path] = process.argv.slice(1);
const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = process.env;
const at = (url) => new Client({ endPoint: "127.0.0.1", port: Number(new URL(url).port), useSSL: false, accessKey, secretKey });
const [client, bytes] = [at(one), require("node:fs").readFileSync(path)];
async function post(maxBytes) {
  const policy = client.newPostPolicy();
  policy.setBucket("minio-js");
  policy.setKey("posted");
  policy.setContentType("image/png");
  policy.setContentLengthRange(1, maxBytes);
  const { postURL, formData } = await client.presignedPostPolicy(policy);
  const body = new FormData();
  for (const [name, value] of Object.entries(formData)) body.set(name, value);
  body.set("file", new Blob([bytes]));
  return (await fetch(postURL, { method: "POST", body })).status;
}
client.makeBucket("minio-js").then(async () => {
  assert.deepEqual([await post(bytes.length - 1), await post(bytes.length)], [400, 204]);
  assert(bytes.equals(await buffer(await at(two).getObject("minio-js", "posted"))));
  await client.setObjectTagging("minio-js", "posted", { kind: "picture" });
  assert.match(JSON.stringify(await at(two).getObjectTagging("minio-js", "posted")), /picture/);
  await client.setBucketTagging("minio-js", { team: "shop" });
  await client.putObject("minio-js", "menu/today's + ü.txt", "soup");
  const names = () => at(two).listObjectsV2("minio-js", "menu/", true).map(({ name }) => name).toArray();
  assert.deepEqual(await names(), ["menu/today's + ü.txt"]);
  await client.removeObject("minio-js", "menu/", { forceDelete: true });
  assert.deepEqual(await names(), []);
});
`;

async function checkMinioJs(run: ClientRun): Promise<string> {
  const options = { env: { NODE_PATH: process.env["NODE_PATH"] ?? "" }, cwd: process.cwd() };
  await command(run, ["node", "-e", MINIO_JS, run.s3[0], run.s3[1], join(run.files, "folder/medium")], options);
  return "form upload with a size limit, tags, listing of special keys, forced deletion";
}

const DJANGO = `
import os, sys, urllib.error, urllib.request
from django.conf import settings
endpoint, files = sys.argv[1:3]
backend = lambda **more: {"BACKEND": "storages.backends.s3.S3Storage", "OPTIONS": dict(endpoint_url=endpoint, bucket_name="django", **more)}
settings.configure(STORAGES={"default": backend(location="private"), "public": backend(default_acl="public-read", querystring_auth=False)})
from django.core.files.storage import storages
def get(url):
    try: return urllib.request.urlopen(url).read()
    except urllib.error.HTTPError as error: return error.code
for name in ["folder/with space + ü", "folder/medium"]:
    path = os.path.join(files, name)
    content = open(path, "rb").read()
    for kind, without_signature in (("public", content), ("default", 403)):
        storage = storages[kind]
        url = storage.url(storage.save(name, open(path, "rb")))
        assert get(url) == content and storage.open(name).read() == content, url
        assert get(url.split("?")[0]) == without_signature, url
        assert storage.listdir("folder") == ([], [os.path.basename(name)])
        storage.delete(name)
        assert not storage.exists(name)
`;

async function checkDjango(run: ClientRun): Promise<string> {
  await send(run, "PUT", "/django");
  await command(run, ["python3", "-c", DJANGO, run.s3[0], run.files]);
  return "public and private files, URLs, listdir, delete";
}
