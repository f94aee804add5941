// For compose files and probes that name this file. The image itself runs image/healthcheck, which starts no Node.js.
// It does not verify the certificate, which is not issued for 127.0.0.1.
import { get as getHttp } from "node:http";
import { get as getHttps } from "node:https";

const { CASK_PORT = "8080", CASK_SSL_CERT, CASK_SSL_CERTIFICATE } = process.env;
const hasTls = Boolean(CASK_SSL_CERT || CASK_SSL_CERTIFICATE);
const get = hasTls ? getHttps : getHttp;
const url = `${hasTls ? "https" : "http"}://127.0.0.1:${CASK_PORT}/healthz`;
get(url, { rejectUnauthorized: false }, ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1)).on("error", () =>
  process.exit(1),
);
