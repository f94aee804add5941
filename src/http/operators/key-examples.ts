import type { AccessKey } from "../../core/access-key.ts";
import type { HttpContext } from "../context.ts";

/** Returns lines to paste, by the name of the program. Those for S3 need CASK_S3_API_PORT. */
export function examplesFor(
  { cluster, settings }: Pick<HttpContext, "cluster" | "settings">,
  { name, secret, buckets }: AccessKey,
): Record<string, string> {
  const place = buckets ? `${buckets[0]}/` : "";
  const curl = `curl -H 'Authorization: Bearer ${secret}' ${cluster.baseUrl}/files/${place}`;
  const port = Number(settings.find((setting) => setting.name === "CASK_S3_API_PORT")?.value);
  if (!port) return { curl };
  const { protocol, hostname } = new URL(cluster.baseUrl);
  const endpoint = `${protocol}//${hostname}:${port}`;
  return {
    "aws-cli": `export AWS_ACCESS_KEY_ID=${name} AWS_SECRET_ACCESS_KEY=${secret} AWS_DEFAULT_REGION=us-east-1
aws --endpoint-url ${endpoint} s3 ls s3://${place}`,
    rclone: `rclone config create ${name} s3 provider=Other endpoint=${endpoint} \\
  access_key_id=${name} secret_access_key=${secret}
rclone lsf ${name}:${place}`,
    "AWS SDK for JavaScript": `const client = new S3Client({
  endpoint: "${endpoint}",
  region: "us-east-1",
  forcePathStyle: true,
  credentials: { accessKeyId: "${name}", secretAccessKey: "${secret}" },
});`,
    curl,
  };
}
