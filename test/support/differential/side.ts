import { hash } from "node:crypto";
import { XMLParser } from "fast-xml-parser";
import { sealed } from "../access/envelope.ts";
import { type Answered, sendRaw, sendSigned } from "../s3/signed-request.ts";
import { encoded, type Step } from "./steps.ts";

export interface Outcome {
  readonly status: number;
  readonly code: string;
  /** What a successful response shows, as `NAME=VALUE`. */
  readonly shown: readonly string[];
}

const HEADERS =
  /^(etag|content-range|cache-control|x-amz-(meta-.*|version-id|delete-marker|tagging-count|server-side-encryption|storage-class))$/;
const ELEMENTS =
  /^(Key|Prefix|Size|ETag|VersionId|IsLatest|IsTruncated|KeyCount|Value|Status|Code|DeleteMarker|PartNumber|UploadId|StorageClass)$/;
const XML = new XMLParser({ parseTagValue: false, trimValues: false, htmlEntities: true, ignoreDeclaration: true });

/** One server during one sequence. Each invents its own version and upload ids, so steps refer to them by label. */
export class Side {
  /** The label `@7` stands for the id that the response to step 7 had. */
  readonly ids = new Map<string, string>();
  /** Those of the latest response, as the server spelled them. */
  headerNames: readonly string[] = [];
  private readonly url: string;

  constructor(url: string) {
    this.url = url;
  }

  async send(step: Step, label: string): Promise<Outcome> {
    const { who, method, path, query = {}, headers = {}, body: given = "" } = step;
    const withIds = (text: string) => text.replaceAll(/@\d+/g, (each) => this.ids.get(each) ?? each);
    const body = typeof given === "string" ? withIds(given) : sealed(given, who?.secret ?? "");
    const pairs = Object.entries(query).map(([name, value]) => `${name}=${encoded(withIds(value))}`);
    const sent = {
      method,
      path: pairs.length > 0 ? `${path}?${pairs.join("&")}` : path,
      headers: {
        ...JSON.parse(withIds(JSON.stringify(headers))),
        ...(body !== "" && { "content-md5": hash("md5", body, "base64") }),
      },
      body,
    };
    const answer = await (who ? sendSigned(this.url, sent, who) : sendRaw(this.url, sent));
    this.headerNames = answer.headerNames;
    const { status } = answer;
    if (status >= 300)
      return { status, code: answer.code || (/"Code":"(\w+)"/.exec(answer.body)?.[1] ?? ""), shown: [] };
    const isCompletion = step.operation === "CompleteMultipartUpload"; // cask's version has the id of its upload
    const id = /<UploadId>(.*?)</.exec(answer.body)?.[1] ?? answer.headers["x-amz-version-id"]?.toString();
    if (id && id !== "null" && (!this.labelOf(id) || isCompletion)) this.ids.set(label, id);
    const shown = factsOf(step, answer).map(
      ([name, value]) =>
        `${name}=${/id$/i.test(name) ? (this.labelOf(value) ?? value.replace(/.{20,}/, "new")) : value}`,
    );
    return { status, code: "", shown };
  }

  private labelOf(id: string): string | undefined {
    return [...this.ids].findLast(([, each]) => each === id)?.[0];
  }
}

type Fact = [name: string, value: string];

/** Leaves out what can't agree, such as times and owners, and defaults that one server states and the other implies. */
function factsOf({ operation, path, query, bucket }: Step, { headers, body }: Answered): Fact[] {
  // An encrypted response of the admin API begins with a random byte.
  const isXml = body.startsWith("<") && !path.startsWith("/minio/admin/");
  const facts = Object.keys(headers)
    .filter((name) => HEADERS.test(name))
    .sort()
    .map((name): Fact => [name, String(headers[name])]);
  if (/^(Get|Head)Object$/.test(operation))
    facts.push(["body", body], ["size", `${headers["content-length"]}`], ["type", `${headers["content-type"]}`]);
  else if (operation === "ListBuckets") facts.push(["listed", `${body.includes(`>${bucket}<`)}`]);
  else if (operation === "user-info") facts.push(["user", JSON.stringify(JSON.parse(body), ["status", "policyName"])]);
  else if (operation === "get-bucket-quota") facts.push(["quota", `${JSON.parse(body).quota}`]);
  else if (isXml) {
    const decode = (text: string) => (query?.["encoding-type"] ? decodeURIComponent(text.replaceAll("+", " ")) : text);
    facts.push(...elementsOf(Object.values(XML.parse(body)), "").map(([name, value]): Fact => [name, decode(value)]));
  }
  const isOptional = (fact: string) =>
    ["x-amz-version-id=null", ".DeleteMarker.Size=0"].includes(fact) ||
    ((/Tagging/.test(operation) || (operation === "DeleteObject" && query?.["versionId"])) &&
      fact.startsWith("x-amz-version-id")) ||
    (operation === "ListParts" && fact.startsWith(".StorageClass"));
  return facts.filter(([name, value]) => !["", "STANDARD"].includes(value) && !isOptional(`${name}=${value}`));
}

function elementsOf(node: unknown, path: string): Fact[] {
  if (typeof node === "string") return ELEMENTS.test(path.split(".").at(-1) as string) ? [[path, node]] : [];
  if (Array.isArray(node)) return node.flatMap((each) => elementsOf(each, path));
  const children = Object.entries(node as object).sort(([a], [b]) => a.localeCompare(b));
  return children.flatMap(([name, child]) => elementsOf(child, `${path}.${name}`));
}
