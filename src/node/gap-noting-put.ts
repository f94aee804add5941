import { Put, type PutOptions, type PutResult } from "../blobs/put.ts";
import type { ReplicaGaps } from "../repair/replica-gaps.ts";

/** Shows each successful upload to `ReplicaGaps` before its client learns of it. */
export class GapNotingPut extends Put {
  private readonly noteUpload: (result: PutResult) => void;

  constructor(options: PutOptions & { readonly gaps: ReplicaGaps }) {
    super(options);
    this.noteUpload = (result) => options.gaps.noteUpload(result, options.view());
  }

  override async store(...args: Parameters<Put["store"]>): Promise<PutResult> {
    const result = await super.store(...args);
    if (result.success) this.noteUpload(result);
    return result;
  }
}
