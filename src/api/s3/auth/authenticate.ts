import type { IncomingMessage } from "node:http";
import { noteAuthenticated } from "../../http/transfer/request-memory.ts";
import { noteForAudit } from "../../serving/audit/audit.ts";
import type { S3Context } from "../../serving/context.ts";
import type { S3Exchange } from "../context.ts";
import { denied, S3Error } from "../errors.ts";
import { TOKEN } from "../headers.ts";
import type { S3Request } from "../request.ts";
import { type Signature, secretFor, verifySignature } from "./signature.ts";

type Sender = Pick<S3Exchange, "key" | "session" | "signature">;

/** Authenticates a request by its `Authorization` header or presigned URL. */
export function senderOf(context: S3Context, request: S3Request, service?: "sts"): Sender {
  const { headers, query, http } = request;
  const token = headers[TOKEN]?.toString() ?? query.get("X-Amz-Security-Token") ?? query.get(TOKEN);
  return authenticate(context, http, token, (secretOf) =>
    verifySignature(request, secretOf, context.clock.wallMs(), service),
  );
}

/** Finds the access key for any kind of signature. `verify` throws if it is invalid, and returns null if absent. */
export function authenticate(
  { access, temporary }: S3Context,
  http: IncomingMessage,
  token: string | undefined,
  verify: (secretOf: (accessKey: string) => string) => Signature | null,
): Sender {
  let ofToken: Pick<Sender, "key" | "session"> | undefined;
  const secretInToken = (accessKey: string) => {
    const found = temporary.find(token as string);
    if (found === "expired") throw new S3Error(400, "ExpiredToken", "The provided token has expired.");
    if (found === "revoked") throw new S3Error(403, "InvalidAccessKeyId", "these temporary credentials were revoked");
    if (found === "invalid" || found.session.id !== accessKey) {
      throw new S3Error(
        400,
        "InvalidToken",
        "it does not belong to this access key: correct or unset AWS_SESSION_TOKEN",
      );
    }
    ofToken = found;
    return found.secret;
  };
  const secretOf = (accessKey: string) => {
    const secret = token ? secretInToken(accessKey) : secretFor(access)(accessKey);
    noteForAudit(http, { claimedKey: accessKey }); // logged only if the access key exists: people mix up the name and the secret
    return secret;
  };
  // Without access keys every credential is valid, and its secret is unknown.
  const signature = access.isOpen ? null : verify(secretOf);
  if (!signature) return { signature, key: access.keyFor(http), session: undefined };
  // Signatures have whole seconds. The new key may have the secret of the removed one.
  if (signature.presignedMs !== undefined && signature.presignedMs + 1_000 <= access.removedMs(signature.accessKey)) {
    throw denied("this URL is dated before its access key was removed: presign it again");
  }
  noteAuthenticated(http);
  noteForAudit(http, { claimedKey: undefined, key: ofToken?.key?.name ?? signature.accessKey });
  return { signature, key: ofToken ? ofToken.key : access.keyOf(signature.accessKey), session: ofToken?.session };
}
