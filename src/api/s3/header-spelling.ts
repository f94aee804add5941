/**
 * Header names are case-insensitive, but some clients, such as samtools and Fluent Bit, search for the text `ETag:`.
 */
import { ServerResponse } from "node:http";

/** Amazon's own `x-amz-` headers are otherwise in lower case, as all names are in cask's code. */
const CAPITALIZED = [
  "Accept-Ranges",
  "Access-Control-Allow-Credentials",
  "Access-Control-Allow-Headers",
  "Access-Control-Allow-Methods",
  "Access-Control-Allow-Origin",
  "Access-Control-Expose-Headers",
  "Access-Control-Max-Age",
  "Allow",
  "Cache-Control",
  "Connection",
  "Content-Disposition",
  "Content-Encoding",
  "Content-Language",
  "Content-Length",
  "Content-Range",
  "Content-Security-Policy",
  "Content-Type",
  "ETag",
  "Expires",
  "Last-Modified",
  "Location",
  "Retry-After",
  "Vary",
  "X-Content-Type-Options",
  "x-amz-server-side-encryption-customer-key-MD5",
];

const SPELLINGS = new Map(CAPITALIZED.map((name) => [name.toLowerCase(), name]));

/**
 * Sets the request id, and makes the response spell all later headers as Amazon S3 does. Once a response has a header,
 * Node.js also passes those of `writeHead` through `setHeader`.
 */
export function beginResponse(response: ServerResponse, requestId: string): void {
  response.setHeader("x-amz-request-id", requestId);
  response.setHeader = setSpelledHeader;
}

function setSpelledHeader(this: ServerResponse, name: string, value: number | string | readonly string[]) {
  ServerResponse.prototype.setHeader.call(this, SPELLINGS.get(name) ?? name, value);
  return this;
}
