import type { AccessKey } from "../../../core/access-key.ts";
import { grantsOf } from "../../../core/grants.ts";
import { quoted } from "../../../core/printable.ts";
import { s3AddressOf } from "../../console/routes.ts";
import { pathTo } from "../../schemas/routes.ts";
import type { OperatorContext } from "../../serving/context.ts";

/** Returns lines to paste, by the name of the program. Those for S3 need CASK_S3_API_PORT. */
export function examplesFor(
  { cluster, settings }: Pick<OperatorContext, "cluster" | "settings">,
  key: AccessKey,
  address = cluster.baseUrl,
): Record<string, string> {
  const { name, secret } = key;
  const [first] = grantsOf(key);
  const bucket = first?.bucket ? `${first.bucket}/` : "";
  const bucketAndPrefix = bucket + (first?.prefix ?? "");
  const credentials = key.isUser
    ? `-u ${quoted(`${name}:${secret}`)}`
    : `-H ${quoted(`Authorization: Bearer ${secret}`)}`;
  if (key.only) return { curl: `curl ${credentials} ${requestOfPurpose(key, address)}` };
  const curl = `curl ${credentials} ${quoted(`${address}/files/${bucket}`)}`;
  const endpoint = s3AddressOf({ cluster, settings }, address);
  if (endpoint === null) return { curl };
  const remote = name.replaceAll(/^-|[^\w.-]/g, "_"); // rclone restricts the names of remotes
  return {
    "aws-cli": `export AWS_ACCESS_KEY_ID=${quoted(name)} AWS_SECRET_ACCESS_KEY=${quoted(secret)} AWS_DEFAULT_REGION=us-east-1
aws --endpoint-url ${quoted(endpoint)} s3 ls ${quoted(`s3://${bucketAndPrefix}`)}`,
    rclone: `rclone config create ${remote} s3 provider=Other endpoint=${quoted(endpoint)} \\
  access_key_id=${quoted(name)} secret_access_key=${quoted(secret)}
rclone lsf ${quoted(`${remote}:${bucketAndPrefix}`)}`,
    "AWS SDK for JavaScript": `const client = new S3Client({
  endpoint: ${JSON.stringify(endpoint)},
  region: "us-east-1",
  forcePathStyle: true,
  credentials: { accessKeyId: ${JSON.stringify(name)}, secretAccessKey: ${JSON.stringify(secret)} },
});`,
    curl,
  };
}

/** The arguments of curl for what a key for blobs or metrics does. */
function requestOfPurpose({ only, right }: AccessKey, address: string): string {
  if (only === "metrics") return quoted(address + pathTo("metrics"));
  if (right === "read") return quoted(address + pathTo("file", "sha1:HASH"));
  return `-F file=@photo.png ${quoted(address + pathTo("root"))}`;
}
