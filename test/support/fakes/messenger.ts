import { type NodeOverview, OVERVIEW_MESSAGE, type OverviewRequest } from "../../../src/api/schemas/overview.ts";
import { ACTION_MESSAGE } from "../../../src/api/serving/actions.ts";
import type { Message, Messenger } from "../../../src/dht/peer/messages.ts";
import {
  ANNOUNCE_CHANGES,
  ASK_ENCRYPTION,
  COMPARE_METADATA,
  DECIDE_CHANGE,
  FETCH_CHANGES,
  QUERY_METADATA,
} from "../../../src/model/metadata/protocol/messages.ts";
import type { ChangesPart, ChangesRequest } from "../../../src/model/metadata/protocol/replication-protocol.ts";

type Handler<Kind> =
  Kind extends Message<infer Request, infer Answer>
    ? (request: Request, signal?: AbortSignal) => Promise<Answer>
    : never;

/** What another node does with each kind of message. */
export interface Handlers {
  fetchChanges<T>(request: ChangesRequest, use: (parts: AsyncIterable<ChangesPart>) => Promise<T>): Promise<T>;
  announceChanges: Handler<typeof ANNOUNCE_CHANGES>;
  changeFile: Handler<typeof DECIDE_CHANGE>;
  queryMetadata: Handler<typeof QUERY_METADATA>;
  compareMetadata: Handler<typeof COMPARE_METADATA>;
  askEncryption: Handler<typeof ASK_ENCRYPTION>;
  askAboutAction: Handler<typeof ACTION_MESSAGE>;
  overview(request: OverviewRequest, signal?: AbortSignal): Promise<NodeOverview>;
}

const HANDLER_NAMES = new Map<string, keyof Handlers>([
  [FETCH_CHANGES.path, "fetchChanges"],
  [ANNOUNCE_CHANGES.path, "announceChanges"],
  [DECIDE_CHANGE.path, "changeFile"],
  [QUERY_METADATA.path, "queryMetadata"],
  [COMPARE_METADATA.path, "compareMetadata"],
  [ASK_ENCRYPTION.path, "askEncryption"],
  [ACTION_MESSAGE.path, "askAboutAction"],
  [OVERVIEW_MESSAGE.path, "overview"],
]);

/** Returns a `Peer.member` that passes each message to its handler, without JSON or a network. */
export function messengerOf(handlers: Partial<Handlers>): Messenger {
  const deliver = ({ path }: { path: string }, ...args: unknown[]) => {
    const handler = handlers[HANDLER_NAMES.get(path) as keyof Handlers];
    if (!handler) return Promise.reject(new Error(`this node has no handler for ${path}`));
    return Reflect.apply(handler, handlers, args);
  };
  return { ask: deliver, askInParts: deliver };
}
