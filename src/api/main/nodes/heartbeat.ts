import type { ServerResponse } from "node:http";
import { hasCode } from "../../../core/errors.ts";
import { type Json, parseNodeInfo } from "../../../dht/peer/protocol.ts";
import { closeSignal, sendJson } from "../../http/transfer/responses.ts";
import type { PeerContext } from "../../serving/blob-context.ts";

/** Answers the handshake of another node. The caller has checked its secret, which Go nodes send in the body. */
export async function answerHeartbeat(
  { cluster, heartbeat }: Pick<PeerContext, "cluster" | "heartbeat">,
  json: Json,
  res: ServerResponse,
): Promise<void> {
  const nodeInfo = parseNodeInfo(json);
  // This node has reached itself, perhaps through a load balancer. A new connection may lead to another node.
  if (nodeInfo.uuid === cluster.uuid) res.setHeader("connection", "close");
  try {
    sendJson(res, 200, await heartbeat.receive(nodeInfo, closeSignal(res)));
  } catch (error) {
    if (!hasCode(error, "UUID_IN_USE")) throw error;
    const own = cluster.nodeInfo();
    const holder = own.uuid === nodeInfo.uuid ? { holder: own } : {};
    sendJson(res, 409, { error: { code: error.code, message: error.message }, ...holder });
  }
}
