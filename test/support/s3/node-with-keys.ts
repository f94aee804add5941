import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { type Answered, sendRaw, sendSigned } from "./signed-request.ts";

/** `line`: the method and the path, such as "GET /docs/a". */
export type Send = (line: string, body?: string | Buffer, headers?: Record<string, string>) => Promise<Answered>;

export interface KeyClient {
  readonly s3: Send;
  readonly http: Send;
}

export const FORM = { "content-type": "application/x-www-form-urlencoded" };

export function textsIn({ body }: Pick<Answered, "body">, name: string): string[] {
  return [...body.matchAll(new RegExp(`<${name}>(.*?)</${name}>`, "g"))].map(([, text = ""]) => text);
}

/** Runs one node for the tests of a file. `boss` administers it. Each key has the secret `secret-of-NAME`. */
export function nodeWithKeys(settings: Readonly<Record<string, string>> = {}, moreKeys: readonly string[] = []) {
  let node: StartedNode;
  let count = 0;
  beforeAll(async () => {
    const CASK_ACCESS_KEYS = ["boss:secret-of-boss:admin", ...moreKeys].join();
    const ports = { CASK_S3_API_PORT: "0" };
    node = await startNode({ CASK_CLUSTER_SECRET: "a-cluster-secret", CASK_ACCESS_KEYS, ...ports, ...settings });
  });
  afterAll(() => node.stop());

  /** `name`: null sends no credentials. */
  const clientOf = (name: string | null): KeyClient => {
    const secret = `secret-of-${name}`;
    const requestOf: (...given: Parameters<Send>) => Parameters<typeof sendRaw>[1] = (
      line,
      body = "",
      headers = {},
    ) => {
      const [method = "", path = ""] = line.split(" ");
      return { method, path, body, headers };
    };
    const bearer = name === null ? {} : { authorization: `Bearer ${secret}` };
    return {
      s3: (...given) =>
        name === null
          ? sendRaw(node.s3Url, requestOf(...given))
          : sendSigned(node.s3Url, requestOf(...given), { name, secret }),
      http: (line, body, headers) => sendRaw(node.url, requestOf(line, body, { ...headers, ...bearer })),
    };
  };
  const boss = clientOf("boss");
  const newName = () => `name-${count++}`;
  return {
    boss,
    clientOf,
    newName,
    started: () => node,
    async newBucket(headers: Record<string, string> = {}): Promise<string> {
      const bucket = newName();
      expect((await boss.s3(`PUT /${bucket}`, "", headers)).status).toBe(200);
      return bucket;
    },
    /** `places`: as for `cask key add`. */
    async newKey(places: string): Promise<KeyClient> {
      const name = newName();
      const fields = { name, buckets: places, right: "write", key_secret: `secret-of-${name}` };
      expect((await boss.http("POST /keys/", JSON.stringify(fields))).status).toBe(201);
      return clientOf(name);
    },
    async set(bucket: string, changes: object): Promise<void> {
      const json = { "content-type": "application/json" };
      expect((await boss.http(`PUT /files/${bucket}/`, JSON.stringify(changes), json)).status).toBe(200);
    },
    async setVersioning(bucket: string, status: "Enabled" | "Suspended"): Promise<void> {
      const body = `<VersioningConfiguration><Status>${status}</Status></VersioningConfiguration>`;
      expect((await boss.s3(`PUT /${bucket}?versioning`, body)).status).toBe(200);
    },
    setRules: (bucket: string, rules: string) =>
      boss.s3(`PUT /${bucket}?lifecycle`, `<LifecycleConfiguration>${rules}</LifecycleConfiguration>`),
  };
}

/** The XML of a lifecycle rule. */
export function ruleOf(filter: string, action = "<Expiration><Days>1</Days></Expiration>", id = "mine"): string {
  return `<Rule><ID>${id}</ID><Status>Enabled</Status><Filter>${filter}</Filter>${action}</Rule>`;
}

/** Begins an upload in parts through S3. Each step may be sent with another key. */
export async function beginUpload({ s3 }: KeyClient, path: string, headers: Record<string, string> = {}) {
  const [id = ""] = textsIn(await s3(`POST ${path}?uploads`, "", headers), "UploadId");
  return {
    id,
    putPart: (text: string, number = 1, by = s3) => by(`PUT ${path}?partNumber=${number}&uploadId=${id}`, text),
    complete: ({ headers: { etag } }: Answered, by = s3) => {
      const part = `<Part><PartNumber>1</PartNumber><ETag>${etag}</ETag></Part>`;
      return by(`POST ${path}?uploadId=${id}`, `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`);
    },
  };
}
