import type { NodeInfo } from "../../../src/dht/peer/protocol.ts";

/** Returns the node info of a node with this UUID. */
export function nodeInfoOf(uuid: string, said: Partial<NodeInfo> = {}): NodeInfo {
  return {
    uuid,
    base_url: `http://${uuid}:8080`,
    writeable: true,
    version: "0.11.0",
    store: `store-of-${uuid}`,
    start_nonce: `nonce-of-${uuid}`,
    started_ms: 1_000,
    joined: true,
    incomplete: false,
    draining: false,
    replication: 3,
    write_quorum: said.replication ?? 3,
    least_replicas: said.write_quorum ?? said.replication ?? 3,
    max_replication: 4,
    zone: "",
    placement: "",
    access_keys: "",
    has_data: false,
    seeds: [],
    points: 16,
    free_bytes: 1_000_000,
    neighbors: [],
    gossip_address: "",
    ...said,
  };
}
