/**
 * Finds credentials as `aws` does ("Configuration and credentials precedence" in the AWS CLI's user guide). The SDK's
 * own chain differs in two ways: it prefers AWS_PROFILE to exported keys, and it reads the shared files only once,
 * whereas agents such as Vault's renew ~/.aws/credentials under a running program.
 */

import { isDeepStrictEqual } from "node:util";
import { type DefaultProviderInit, defaultProvider } from "@aws-sdk/credential-provider-node";
import { getProfileName, parseKnownFiles } from "@smithy/core/config";
import type { Clock } from "../../../core/async/clock.ts";

export const READ_FILES_EVERY_MS = 1_000;

type Chain = ReturnType<typeof defaultProvider>;
type Profiles = Awaited<ReturnType<typeof parseKnownFiles>>;

/** Returns the `credentialDefaultProvider` of an S3Client. */
export function credentialsAsInAwsCli(clock: Clock): (init: DefaultProviderInit) => Chain {
  return (init) => {
    // With an empty profile, the chain tries the exported keys first. Its later links still follow AWS_PROFILE.
    const newChain = () => defaultProvider({ ...init, profile: "", ignoreCache: true });
    let chain = newChain();
    let profiles: Profiles = {};
    let reading = Promise.resolve();
    let readAtMs = Number.NEGATIVE_INFINITY;

    // The chain stays while the files do, because a new one would run `credential_process` or assume its role again.
    const followFiles = async () => {
      const present = await parseKnownFiles({ ignoreCache: true });
      if (isDeepStrictEqual(present, profiles) || hasLostSecret(profiles, present)) return;
      chain = newChain();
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

/**
 * Whether the profile in use has lost its secret key, and has got no other kind of setting for it. That is how a file
 * looks while it is rewritten in place, or can't be read. A new chain would fail, or go on as the machine's role.
 */
function hasLostSecret(former: Profiles, present: Profiles): boolean {
  const name = getProfileName({});
  const before = former[name] ?? {};
  const after = present[name] ?? {};
  const hasNewSetting = Object.keys(after).some((setting) => !(setting in before));
  return Boolean(before["aws_secret_access_key"]) && !after["aws_secret_access_key"] && !hasNewSetting;
}
