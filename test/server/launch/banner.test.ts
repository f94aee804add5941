import type { Config } from "../../../src/config/config.ts";
import { logBanner } from "../../../src/server/launch/banner.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { selfSignedFiles } from "../../support/self-signed.ts";

afterEach(() => jest.restoreAllMocks());

test.each([
  { certificate: "one", baseUrl: "https://localhost:9001", host: "127.0.0.1" },
  { certificate: "ecdsa", baseUrl: "https://localhost:9001", host: "files.example.test" },
  { certificate: "rsa", baseUrl: "https://host1.example.test:9001", host: "host1.example.test" },
] as const)("with TLS, the banner names $host, which the certificate covers", ({ certificate, baseUrl, host }) => {
  jest.spyOn(process.stderr, "write").mockReturnValue(true);
  const log = spyLog();
  const { cert, key } = selfSignedFiles(certificate);
  const ports = { CASK_HOST: "::", CASK_PORT: 9001, CASK_S3_API_PORT: 9000 };
  const tls = { CASK_SSL_CERT: cert, CASK_SSL_KEY: key, CASK_BASE_URL: baseUrl };
  logBanner(stub<Config>({ CASK_LOG_LEVEL: "info", ...ports, ...tls }), log, false);
  expect(log.info).toHaveBeenCalledWith({}, `S3 API: https://${host}:9000`);
  expect(log.info).toHaveBeenCalledWith({}, `Console: https://${host}:9001`);
});
