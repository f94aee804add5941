import { buffer } from "node:stream/consumers";
import { openEnvelope, sealEnvelope } from "../../../api/schemas/envelope.ts";
import { SystemRandom } from "../../../core/random.ts";
import { findAlias } from "./aliases.ts";
import type { Call } from "./call.ts";
import { agentFor, patiently, send } from "./connection.ts";
import { clientOf } from "./remote.ts";

const ENCRYPTED_ANSWER = /^(list-users|(add|info|list)-service-accounts?)$/;

/**
 * Sends a request such as `GET info` to MinIO's admin API. A `content` that is text is sent as it is, and any other
 * is encrypted.
 */
export async function askAdmin<Answer = void>(
  call: Call,
  target: string,
  route: string,
  query: Record<string, string> = {},
  content: string | object = "",
): Promise<Answer> {
  const [method = "", name = ""] = route.split(" ");
  const alias = await findAlias(call, target);
  const url = new URL(
    `/minio/admin/v3/${name}?${String(new URLSearchParams(query)).replaceAll("+", "%20")}`,
    alias.url,
  );
  const body =
    typeof content === "string"
      ? Buffer.from(content)
      : await sealEnvelope(JSON.stringify(content), alias.secretKey, new SystemRandom());
  const signer = await (await clientOf(call, alias)).config.signer();
  const agent = await agentFor(call, alias.url);
  const { protocol, hostname, host, pathname: path } = url;
  const { headers } = await signer.sign({ method, protocol, hostname, path, query, headers: { host }, body });
  const answer = await patiently(call, async () => {
    const response = await send(url, { method, headers, agent }, body);
    const bytes = await buffer(response);
    const { statusCode: httpStatusCode = 0 } = response;
    if (httpStatusCode < 300) return bytes;
    const { Code, Message = `${url.origin} answered ${httpStatusCode}` } = String(bytes).startsWith("{")
      ? JSON.parse(String(bytes))
      : {};
    throw Object.assign(new Error(Message), { Code, $metadata: { httpStatusCode } });
  });
  if (ENCRYPTED_ANSWER.test(name)) return JSON.parse(await openEnvelope(answer, alias.secretKey));
  return (method === "GET" ? JSON.parse(String(answer)) : undefined) as Answer;
}
