import { messageOf } from "../../../../core/errors.ts";
import { findAlias } from "../aliases.ts";
import type { Call } from "../call.ts";
import { agentFor, send } from "../connection.ts";

/** Waits as long as it takes, as mc does: scripts rely on that, and health checks have their own timeout. */
export async function ready(call: Call, alias: string): Promise<void> {
  const { url } = await findAlias(call, alias);
  const path = `/minio/health/cluster${call.has("cluster-read") ? "/read" : ""}${call.has("maintenance") ? "?maintenance=true" : ""}`;
  const agent = await agentFor(call, url);
  for (;;) {
    const answer = await send(new URL(path, url), { agent, timeout: 10_000 }).then(
      (response) => response.resume().statusCode,
      messageOf,
    );
    if (answer === 200) return call.print({ alias, healthy: true }, `The cluster '${alias}' is ready`);
    await call.print({ alias, healthy: false }, `The cluster '${alias}' is not ready: ${answer}`);
    await call.io.clock.sleep(1_000);
  }
}
