import type { AnswerTo, ImportRequest, ListPosition, RequestOf } from "../../api/schemas/import.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { NodeRequest, NodeRequests } from "../../client/node-requests.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import type { RestoredObject } from "../../model/objects/restore.ts";
import { plainFetch } from "../backup/streams/plain-fetch.ts";

const REFUSALS = ["PRECONDITION_FAILED", "BAD_REQUEST", "KEY_MISMATCH", "KEY_COLLISION", "TOO_LARGE"] as const;

/** Whether cask has refused one thing. After its other errors, the next request would fail too. */
export function isRefusal(error: unknown): boolean {
  return REFUSALS.some((code) => hasCode(error, code));
}

export function ignoreRefusal(error: unknown): undefined {
  if (!isRefusal(error)) throw error;
}

/** Sends the steps of an import to cask. */
export class DestinationClient {
  private readonly requests: NodeRequests;

  constructor(requests: NodeRequests) {
    this.requests = requests;
  }

  ask<Request extends ImportRequest>(request: Request): Promise<AnswerTo<Request["action"]>> {
    async function* body() {
      yield lineOf(request);
    }
    return this.send({ body }, () => new CaskError("NOT_BUILT", "the server has no /import/: is it a cask node?"));
  }

  /** `read` is called for each attempt. If it fails, this rejects with its error, and cask stores nothing. */
  async putObject(
    request: RequestOf<"putObject"> & { file: RestoredObject },
    read: () => AsyncIterable<Uint8Array>,
  ): Promise<void> {
    let failure: CaskError | null = null;
    const line = lineOf(request);
    const length = request.file.partBytes.reduce((sum, bytes) => sum + bytes, line.length);
    async function* body() {
      yield line;
      try {
        yield* read();
      } catch (error) {
        failure = new CaskError("BAD_REQUEST", "the source could not be read", error);
        throw error;
      }
    }
    const aborted = () => new CaskError("PRECONDITION_FAILED", "its upload was aborted in cask: repeat the import");
    const headers = { "content-length": String(length) };
    await this.send({ headers, body, readError: () => failure }, aborted).catch((error: unknown) => {
      throw failure?.cause ?? error;
    });
  }

  /** Yields the imported versions of a bucket. Those of one object come with the latest first. */
  async *pagesOf(bucket: string): AsyncGenerator<AnswerTo<"list">> {
    let position: ListPosition | null = { from: "" };
    while (position) {
      const page: AnswerTo<"list"> = await this.ask({ action: "list", bucket, ...position });
      yield page;
      position = page.next;
    }
  }

  private async send<Answer>(request: NodeRequest, ifNotFound: () => CaskError): Promise<Answer> {
    const headers = { "content-type": "application/octet-stream", ...request.headers };
    const response = await this.requests.send(pathTo("import"), {
      method: "POST",
      fetch: plainFetch,
      ...request,
      headers,
    });
    if (!response) throw ifNotFound();
    return JSON.parse(await response.text());
  }
}

function lineOf(request: ImportRequest): Buffer {
  return Buffer.from(`${JSON.stringify(request)}\n`);
}
