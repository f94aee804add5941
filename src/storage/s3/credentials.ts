/**
 * Finds credentials as `aws` does ("Configuration and credentials precedence" in the AWS CLI's user guide). The SDK's
 * own chain differs in two ways: it prefers AWS_PROFILE to exported keys, and it reads the shared files only once,
 * whereas agents such as Vault's renew ~/.aws/credentials under a running program.
 */

import { isDeepStrictEqual } from "node:util";
import { type DefaultProviderInit, defaultProvider } from "@aws-sdk/credential-provider-node";
import { parseKnownFiles } from "@smithy/core/config";
import type { Clock } from "../../core/async/clock.ts";

export const READ_FILES_EVERY_MS = 1_000;

type Chain = ReturnType<typeof defaultProvider>;

/** Returns the `credentialDefaultProvider` of an S3Client. */
export function credentialsAsInAwsCli(clock: Clock): (init: DefaultProviderInit) => Chain {
  return (init) => {
    // With an empty profile, the chain tries the exported keys first. Its later links still follow AWS_PROFILE.
    const newChain = () => defaultProvider({ ...init, profile: "", ignoreCache: true });
    let chain = newChain();
    let profiles: unknown;
    let reading = Promise.resolve();
    let readAtMs = Number.NEGATIVE_INFINITY;

    // The chain stays while the files do, because a new one would run `credential_process` or assume its role again.
    const followFiles = async () => {
      const present = await parseKnownFiles({ ignoreCache: true });
      if (!isDeepStrictEqual(present, profiles)) chain = newChain();
      profiles = present;
    };

    const provide: Chain = async (request) => {
      if (clock.nowMs() - readAtMs >= READ_FILES_EVERY_MS) {
        readAtMs = clock.nowMs();
        reading = followFiles();
      }
      await reading;
      return chain(request);
    };
    // Through this property, the SDK drops the credentials of a role once S3 has called them expired.
    return Object.defineProperty(provide, "invalidate", { get: () => Reflect.get(chain, "invalidate") });
  };
}
