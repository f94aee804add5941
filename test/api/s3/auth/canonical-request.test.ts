import type { IncomingMessage } from "node:http";
import * as fc from "fast-check";
import { verifySignature } from "../../../../src/api/s3/auth/signature.ts";
import { parseRequest } from "../../../../src/api/s3/request.ts";
import { librarySigner } from "../../../support/s3/library-signer.ts";
import { sha256 } from "../../../support/s3/signed-request.ts";

const HASH = "x-amz-content-sha256";
const signer = librarySigner({ name: "writer", secret: "secret" });
const encoded = (text: string) =>
  encodeURIComponent(text).replaceAll(/[!'()*]/g, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase()}`);

/** A request as Node.js shows it. */
function received(method: string, path: string, query: object, headers: Record<string, string>): IncomingMessage {
  const pairs = Object.entries(query).map(([name, value]) => `${encoded(name)}=${encoded(String(value))}`);
  const headersDistinct = Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, [value]]));
  return {
    method,
    url: `${path}?${pairs.join("&")}`,
    headers,
    rawHeaders: Object.entries(headers).flat(),
    headersDistinct,
  } as unknown as IncomingMessage;
}

const accepts = (http: IncomingMessage) =>
  verifySignature(parseRequest(http, { hosts: [], s3ApiPath: "" }), () => "secret", Date.now());

const TEXT = fc.string({ unit: "binary", minLength: 1 }).filter((text) => text.isWellFormed());
const NAME = fc.stringMatching(/^[a-z][a-z-]{0,9}$/);
/** As Node.js shows them: bytes as characters, without white space at the ends. */
const VALUE = fc.stringMatching(/^[!-~\xa0-\xff]( ?[!-~\xa0-\xff]){0,9}$/);
const REQUEST = fc.record({
  method: fc.constantFrom("GET", "PUT", "DELETE"),
  key: TEXT,
  query: fc.dictionary(NAME, TEXT),
  metadata: fc.dictionary(NAME, VALUE),
});

test("accepts what the library of the SDK signs, in headers and in URLs", async () => {
  await fc.assert(
    fc.property(REQUEST, async ({ method, key, query, metadata }) => {
      const path = `/docs/${key.split("/").map(encoded).join("/")}`;
      const meta = Object.fromEntries(Object.entries(metadata).map(([name, value]) => [`x-amz-meta-${name}`, value]));
      const headers = { host: "node", [HASH]: sha256("") };
      const request = { method, path, query, protocol: "http:", hostname: "node" };
      // The library signs text in UTF-8.
      const utf8 = (all: Record<string, string>, to: "latin1" | "utf8", from: "latin1" | "utf8") =>
        Object.fromEntries(Object.entries(all).map(([name, value]) => [name, Buffer.from(value, from).toString(to)]));
      const isUtf8 = Object.values(meta).every((value) => {
        return Buffer.from(Buffer.from(value, "latin1").toString("utf8")).toString("latin1") === value;
      });
      fc.pre(isUtf8);
      const signed = await signer.sign({ ...request, headers: { ...headers, ...utf8(meta, "utf8", "latin1") } });
      expect(accepts(received(method, path, query, utf8(signed.headers, "latin1", "utf8")))).not.toBeNull();
      const hidden = { unsignableHeaders: new Set([HASH]), unhoistableHeaders: new Set([HASH]) };
      const unsigned = { ...request, headers: { host: "node", [HASH]: "UNSIGNED-PAYLOAD" } };
      const url = await signer.presign(unsigned, { expiresIn: 60, ...hidden });
      expect(accepts(received(method, path, url.query ?? {}, { host: "node" }))).not.toBeNull();
    }),
  );
});
