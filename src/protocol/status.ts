import type { Notice } from "../peer/overview-protocol.ts";

export interface ListedNode {
  readonly uuid: string;
  readonly base_url: string;
  readonly version: string;
  readonly zone: string | null;
  readonly free_bytes: number | null;
}

/** The part of `GET /status/` that the command reads. */
export interface NodeStatus {
  readonly node: ListedNode;
  readonly members: ReadonlyArray<ListedNode & { readonly state: string; readonly draining?: boolean }>;
  readonly names?: {
    readonly encryption_keys?: ReadonlyArray<{
      readonly id: string;
      readonly versions: number;
      readonly for_new_files: boolean;
    }>;
  };
  readonly repair: { readonly drain: { readonly state: string; readonly text: string } };
}

/** The response of `GET /status/?notices`. `nodes`: names of the nodes that report it. */
export interface StatusOfAll extends NodeStatus {
  readonly notices: ReadonlyArray<Notice & { readonly nodes: readonly string[] }>;
  /** What the failure of each zone would do. */
  readonly outlook?: readonly string[];
  /** Why no node should stop now. Nodes before version 0.4 don't send it. */
  readonly recovering?: readonly string[];
}
