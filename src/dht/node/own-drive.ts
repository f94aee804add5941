import type { NodeInfo } from "../peer/protocol.ts";

/** What `cask server` tells a node from the layout record of its drive. */
export interface DriveAttributes {
  readonly machine: string;
  readonly mountDepth: number;
  readonly bindDepth?: number | undefined;
  readonly layout: NonNullable<NodeInfo["layout"]>;
  /** Cluster secrets that this machine used before. They decrypt stored access keys, and authenticate nobody. */
  readonly formerSecrets: readonly string[];
  /** Whether the cluster secret exists only on the drives, and so is lost with them. */
  readonly isSecretGenerated?: boolean;
}

/** The drive of a node that `cask server` has started. */
export class OwnDrive {
  readonly attributes: DriveAttributes;
  layout: DriveAttributes["layout"];
  private readonly saveClusterId: (id: string) => void;

  constructor(attributes: DriveAttributes, saveClusterId: (id: string) => void) {
    this.attributes = attributes;
    this.layout = attributes.layout;
    this.saveClusterId = saveClusterId;
  }

  /** Members have different ids after a merge, or if their machines got layout records one by one. The lowest wins. */
  noteClusterId(id: string): void {
    if (id >= this.layout.cluster) return;
    this.layout = { ...this.layout, cluster: id };
    this.saveClusterId(id);
  }
}
