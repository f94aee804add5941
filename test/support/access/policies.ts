import { startNode } from "../../../src/server/node/start-node.ts";
import { librarySigner } from "../s3/library-signer.ts";
import { type Answered, type Credentials, sendRaw, sendSigned } from "../s3/signed-request.ts";

const statement = (Effect: string) => (actions: string, resources: string, Condition?: object) => ({
  Effect,
  Action: actions.split(" ").map((action) => `s3:${action}`),
  Resource: resources.split(" ").map((path) => `arn:aws:s3:::${path}`),
  Condition,
});
export const allow = statement("Allow");
export const deny = statement("Deny");
/** Turns `Action` into `NotAction`, or `Resource` into `NotResource`. */
export function negated(field: "Action" | "Resource", statement: object): object {
  const { [field]: values, ...others } = statement as Record<string, unknown>;
  return { ...others, [`Not${field}`]: values };
}
export const policy = (...Statement: object[]) => JSON.stringify({ Version: "2012-10-17", Statement });
export const forEverybody = (...all: object[]) => policy(...all.map((each) => ({ ...each, Principal: "*" })));

export type Who = Credentials & { readonly token?: string };
export const BOSS = { name: "boss", secret: "secret-of-boss" };
export const FORM = { "content-type": "application/x-www-form-urlencoded" };

export function credentialsIn({ body }: Answered): Required<Who> {
  const [name, secret, token] = ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(
    (tag) => new RegExp(`<${tag}>(.*?)<`).exec(body)?.[1],
  );
  if (!name || !secret || !token) throw new Error(body);
  return { name, secret, token };
}

export type PolicyNode = Awaited<ReturnType<typeof startPolicyNode>>;

/** A node with the admin key BOSS and the bucket docs. Requests are written as "GET /path". */
export async function startPolicyNode(more: Record<`CASK_${string}`, string> = {}) {
  const keys = { CASK_CLUSTER_SECRET: "a-cluster-secret", CASK_ACCESS_KEYS: "boss:secret-of-boss:admin" };
  const node = await startNode({ ...keys, buckets: ["docs"], ...more });
  const toSend = (request: string, body: string | Buffer, headers: object, who?: Who | null) => {
    const [method = "", path = ""] = request.split(" ");
    return { method, path, body, headers: { ...headers, ...(who?.token && { "x-amz-security-token": who.token }) } };
  };
  const s3 = (who: Who | null, request: string, body: string | Buffer = "", headers = {}) => {
    const sent = toSend(request, body, headers, who);
    return who ? sendSigned(node.s3Url, sent, who) : sendRaw(node.s3Url, sent);
  };
  const http = (who: Who | null, request: string, body = "", headers = {}, url = node.url) =>
    sendRaw(
      url,
      toSend(
        request,
        body,
        { ...headers, ...(who && { authorization: `Basic ${btoa(`${who.name}:${who.secret}`)}` }) },
        who,
      ),
    );
  const operate = async (path: string, fields: object) =>
    (await http(BOSS, `POST ${path}`, JSON.stringify(fields))).status;
  /** Adds a key with a policy of the same name, or replaces that policy. */
  const keyWith = async (name: string, ...statements: object[]): Promise<Who> => {
    expect(await operate("/policies/", { name, policy: policy(...statements) })).toBe(200);
    await operate("/keys/", { name, right: "read", buckets: "", policies: name, key_secret: `secret-of-${name}` });
    return { name, secret: `secret-of-${name}` };
  };
  /** `added`: appended to the body after it is signed. */
  const assume = async (who: Who, fields: Record<string, string> = {}, added = "", more = {}) => {
    const { host, hostname } = new URL(node.s3Url);
    const sent = toSend(
      "POST /",
      `${new URLSearchParams({ Action: "AssumeRole", ...fields })}`,
      { ...FORM, host, ...more },
      who,
    );
    const { headers } = await librarySigner(who, "sts").sign({ ...sent, hostname, protocol: "http:" });
    return sendRaw(node.s3Url, { ...sent, headers, body: sent.body + added });
  };
  const session = async (who: Who, ...statements: object[]) =>
    credentialsIn(await assume(who, statements.length > 0 ? { Policy: policy(...statements) } : {}));
  return { ...node, s3, http, operate, keyWith, assume, session };
}
