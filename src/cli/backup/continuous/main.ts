/** The process in which a node runs its continuous backup. `node/backup/runner-process.ts` starts it. */

import { setMaxListeners } from "node:events";
import type { RoundRequest, RunnerMessage } from "../../../api/schemas/continuous-backup.ts";
import { Cask } from "../../../client/cask-on-node.ts";
import { processVariables } from "../../../config/process-variables.ts";
import { establishTrust } from "../../../config/trust.ts";
import { SystemClock } from "../../../core/async/clock.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import { memorySizes, setBudget } from "../../../core/memory/budget.ts";
import { runFrugally } from "../../../core/memory/frugal-runtime.ts";
import { CONTENTS } from "../contents.ts";
import { openTarget } from "../targets/open-target.ts";
import type { Target } from "../targets/target.ts";
import { Rounds } from "./rounds.ts";

/** The time to remove the lock and unfinished uploads, if the node has died. A node that stops allows less. */
const CLEAN_UP_MS = 10_000;

const REPORT_EVERY_MS = 1_000;

const clock = new SystemClock();
const stopper = new AbortController();
let rounds: Rounds | undefined;
let running: Promise<void> = Promise.resolve();

function tell(message: RunnerMessage): void {
  process.send?.(message, undefined, undefined, () => undefined); // the node may have ended
}

/** Tells the node of each stored lock, snapshot and change file. Locks are renewed every minute while a round works. */
function reportingProgress(target: Target): Target {
  const put = target.put.bind(target);
  target.put = async (path, chunks, sizeBytes) => {
    await put(path, chunks, sizeBytes);
    if (!path.startsWith(CONTENTS)) tell({ kind: "progress" });
  };
  return target;
}

function createRounds({ setting, password, source }: RoundRequest): Rounds {
  const { signal } = stopper;
  const { AWS_REGION, AWS_DEFAULT_REGION } = processVariables();
  const server = { endpoint: setting.endpoint, region: AWS_REGION || AWS_DEFAULT_REGION || undefined, signal };
  return new Rounds({
    cask: new Cask({ nodes: source.url, token: source.token }),
    setting,
    openTarget: () => reportingProgress(openTarget(setting.target, { ...server, password })),
    clock,
    signal,
    onNote: (text) => tell({ kind: "note", text }),
  });
}

function reportUnsent(): void {
  if (rounds) tell({ kind: "unsent", unsent: rounds.backlog });
}

async function runRound(request: RoundRequest): Promise<void> {
  const reportLater = (): (() => void) =>
    clock.timer(REPORT_EVERY_MS, () => {
      reportUnsent();
      cancelReport = reportLater();
    });
  let cancelReport = reportLater();
  try {
    if (request.setting.target.startsWith("s3:")) establishTrust(request.authoritiesPath, [request.setting.target]);
    rounds ??= createRounds(request);
    tell({ kind: "finished", result: await rounds.run(request.isNewTarget, request.pruning).finally(reportUnsent) });
  } catch (error) {
    tell({ kind: "failed", error: messageOf(error) });
  } finally {
    cancelReport();
  }
}

function stop(): void {
  stopper.abort(new CaskError("STOPPING", "the backup was interrupted"));
  // An ordinary exit would wait for a thread that hangs in the target's file system.
  const end = () => process.kill(process.pid, "SIGKILL");
  clock.timer(CLEAN_UP_MS, end);
  void running.then(() => rounds?.choresEnded()).then(end);
}

// The argument is the budget of the node.
setBudget(Number(process.argv[2] ?? Number.POSITIVE_INFINITY));
if (!memorySizes().isAmple) runFrugally();
setMaxListeners(0, stopper.signal); // one for each transfer
process.on("message", (request: RoundRequest) => {
  running = runRound(request);
});
process.on("SIGTERM", stop).on("SIGINT", stop).on("disconnect", stop);
process.on("SIGHUP", () => undefined); // a reload of the server may signal its whole process group
