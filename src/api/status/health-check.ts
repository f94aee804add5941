import { SharedRun } from "../../core/async/shared-run.ts";
import type { HealthCheck, StatusContext } from "../serving/context.ts";
import { impactOf } from "./impact.ts";
import { describe } from "./outlook.ts";
import { notReadyBecause, notReadyToStopBecause } from "./readiness.ts";
import { requestComparisons, type Survey, takeSurvey } from "./survey.ts";

/** Probes need no credentials, so they share surveys, and cause at most one in this time. */
const SURVEY_GAP_MS = 100;

const OK = { status: 200, text: "ok" };

export function healthCheck(context: StatusContext): HealthCheck {
  const surveys = pacedSurveys(context);
  return async (check, isStopping) => {
    try {
      const port = check === "main port" ? "main" : "s3";
      const reasonOf = isStopping ? notReadyToStopBecause : notReadyBecause;
      const reason = check === "process" ? null : reasonOf(context, port);
      if (reason !== null) return { status: 503, text: reason };
      const isOfCluster = check === "downloads" || check === "uploads";
      if (!isOfCluster && !isStopping) return OK;
      const survey = await surveys.run();
      const now = impactOf(survey);
      if (isOfCluster && !now[check]) return { status: 503, text: describe(now) };
      if (!isStopping) return OK;
      const own = survey.machines.flatMap(({ nodes }) => (nodes.includes(context.cluster.uuid) ? nodes : []));
      const impact = impactOf(survey, own);
      if (impact.isHarmless) return OK;
      requestComparisons(context, survey);
      return { status: 412, text: `without this machine, ${describe(impact)}` };
    } catch (error) {
      context.log.warn({ err: error }, "a health check could not find out the state of the cluster");
      return { status: 503, text: "the state of the cluster is unknown: see the log" };
    }
  };
}

function pacedSurveys(context: StatusContext): SharedRun<Survey> {
  const { clock } = context;
  let nextMs = Number.NEGATIVE_INFINITY;
  return new SharedRun(async () => {
    if (clock.nowMs() < nextMs) await clock.sleep(nextMs - clock.nowMs());
    nextMs = clock.nowMs() + SURVEY_GAP_MS;
    return takeSurvey(context);
  });
}
