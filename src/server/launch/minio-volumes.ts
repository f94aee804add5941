import { type Config, loadConfig } from "../../config/config.ts";
import { serverSettings } from "../../config/minio/translation.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import { keepYoungGenerationSmall } from "../../core/memory/young-generation.ts";
import type { Services } from "../../core/services.ts";
import { withOfflineNode } from "../node/offline-node.ts";
import type { Takeover } from "../takeover/takeover.ts";
import { WaitingRoom } from "./founding/waiting-room.ts";
import type { Drive } from "./layout/drive.ts";

/** Compose files take the liveness probe for readiness, so it must not answer during a short copy. */
const CLOSED_MS = 20_000;
const LOG_EVERY_MS = 10_000;

/** Takes over a MinIO volume among a machine's drives. Meanwhile it logs the progress and answers health probes. */
export class MinioVolumes {
  private readonly services: Services & { readonly signal: AbortSignal };
  private takeover: Takeover | undefined;
  private stopReporting: (() => Promise<void>) | undefined;

  constructor(services: MinioVolumes["services"]) {
    this.services = services;
  }

  /** Call it before anything is written to the drives. Returns whether `copy` must follow. Rejects with BAD_CONFIG. */
  async begin(drives: readonly Drive[], config: Config, { isInPod = false } = {}): Promise<boolean> {
    const isAlone = drives.length === 1 && config.CASK_NEIGHBORS.length === 0;
    for (const { folder, stateFolder, takeover } of drives.filter((drive) => drive.takeover)) {
      keepYoungGenerationSmall(); // until the node serves, because a takeover would leave it large
      const { Takeover } = await import("../takeover/takeover.ts");
      this.takeover = new Takeover({ ...this.services, folder, stateFolder, config, isAlone });
      this.report(this.takeover, config);
      if (isInPod && isAlone && takeover === "due") await this.takeover.waitForMinioToStop();
      if (await this.takeover.begin().catch(throwTakeoverFailure)) return true;
      await this.close();
    }
    return false;
  }

  /** Takes the command line and the variables of the drive's node. */
  async copy(...start: Parameters<typeof serverSettings>): Promise<void> {
    // Each object is encrypted if it was, and a read-only server must get its data too.
    const config = {
      ...loadConfig(serverSettings(...start).env).config,
      CASK_ENCRYPT_ALL: false,
      CASK_WRITEABLE: true,
    };
    await withOfflineNode({ ...this.services, config }, async (node) => {
      node.objects.keySelector.encryptsOnlyOnRequest = true;
      await this.takeover?.copy(node);
    }).catch(throwTakeoverFailure);
  }

  async close(): Promise<void> {
    this.takeover?.close();
    await this.stopReporting?.();
    this.takeover = undefined;
    this.stopReporting = undefined;
  }

  private report(takeover: Takeover, config: Config): void {
    const { clock, log } = this.services;
    const room = new WaitingRoom({ ...config, CASK_GOSSIP_PORT: "off" }, null, clock);
    let opening: Promise<void> | undefined;
    const tick = (elapsedMs: number): (() => void) =>
      clock.timer(LOG_EVERY_MS, () => {
        room.reason = room.reasonForS3 = `taking over a MinIO volume: ${takeover.progress()}`;
        log.info({}, room.reason);
        if (elapsedMs >= CLOSED_MS)
          opening ??= room
            .open()
            .catch((error: unknown) => log.error({}, `${messageOf(error)}. If MinIO is still running, stop it`));
        cancel = tick(elapsedMs + LOG_EVERY_MS);
      });
    let cancel = tick(LOG_EVERY_MS);
    this.stopReporting = async () => {
      cancel();
      await opening?.then(() => room.close());
    };
  }
}

function throwTakeoverFailure(error: unknown): never {
  if (hasCode(error, "BAD_CONFIG") || hasCode(error, "ROOT_IN_USE")) throw error;
  throw cannotStart(
    `the takeover of the MinIO volume has failed: ${messageOf(error)}. MinIO's files are unchanged, and the next start resumes the copy`,
  );
}
