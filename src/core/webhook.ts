/** A target of events. Only its name may appear in rows, logs and answers. */
export interface Webhook {
  readonly name: string;
  readonly url: string;
  /** The value of the `Authorization` header. A single word is sent after `Bearer`. */
  readonly token?: string;
  /** Signs each request. After `whsec_`, it is in base64. */
  readonly secret?: string;
  /** Files with the certificate that the node shows to the target, and its key. */
  readonly cert?: string;
  readonly key?: string;
}

const FORM = "expected NAME=URL, each optionally followed by token=…, secret=…, or cert=FILE key=FILE";

/** Reads CASK_WEBHOOKS. No error repeats a value. */
export function readWebhooks(text: string): readonly Webhook[] {
  const webhooks: Webhook[] = [];
  for (const word of text.split(/,?\s+|,(?=[\w.-]+=https?:\/\/)/).filter((each) => each !== "")) {
    const [, name = "", value = ""] = /^([\w.-]{1,100})=(.+)$/.exec(word) ?? [];
    const last = webhooks.at(-1);
    if (/^https?:\/\//i.test(value) && URL.canParse(value)) webhooks.push({ name, url: value });
    else if (!last || !["token", "secret", "cert", "key"].includes(name)) throw new Error(FORM);
    else Object.assign(last, { [name]: decoded(value) });
  }
  for (const [i, { name, token = "", secret = "", cert, key }] of webhooks.entries()) {
    if (webhooks.findIndex((each) => each.name === name) < i) throw new Error(`two webhooks have the name ${name}`);
    if (/[^ -~]/.test(token)) throw new Error(`the token of ${name} must be printable ASCII`);
    if (/^whsec_(?![A-Za-z0-9+/]{2,}=*$)/.test(secret))
      throw new Error(`the secret of ${name} is not base64 after whsec_`);
    if (!cert !== !key) throw new Error(`${name} needs both cert and key, or neither`);
  }
  return webhooks;
}

function decoded(value: string): string {
  try {
    return decodeURIComponent(value);
  } catch (cause) {
    throw new Error("write a percent sign in a token or a secret as %25", { cause });
  }
}
