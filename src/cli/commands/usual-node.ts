import { NoResponse } from "../../client/node-requests.ts";
import { messageOf } from "../../core/errors.ts";

export const USUAL_NODE = "http://127.0.0.1:8080";

/** Returns the error's message. If nothing answers at the default address, it also says where a server would be. */
export function withServerHint(error: unknown): string {
  const message = messageOf(error);
  if (!isUsualNodeSilent(error)) return message;
  return `${message}. \`cask server\` has its main port at 9001 by default: set CASK_URL=http://127.0.0.1:9001, or use --node`;
}

function isUsualNodeSilent(error: unknown): boolean {
  if (error instanceof NoResponse) return error.node === USUAL_NODE;
  return error instanceof Error && isUsualNodeSilent(error.cause);
}
