import { hasCode } from "../core/errors.ts";

/**
 * Transfers standalone blobs through the operators' route, which accepts the cluster secret. Nodes before 0.7 refuse
 * them there, and get them through the clients' route from then on.
 */
export class BlobRoute {
  private isOldNode = false;
  private readonly refusal: "BAD_REQUEST" | "BAD_METHOD";

  /** `refusal` is the error with which an old node answers. */
  constructor(refusal: "BAD_REQUEST" | "BAD_METHOD") {
    this.refusal = refusal;
  }

  async use<T>(transfer: (route: "backup-content" | "file") => Promise<T>): Promise<T> {
    try {
      if (!this.isOldNode) return await transfer("backup-content");
    } catch (error) {
      if (!hasCode(error, this.refusal)) throw error;
      this.isOldNode = true;
    }
    return transfer("file");
  }
}
