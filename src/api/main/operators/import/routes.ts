import { Router } from "express";
import { parseJsonObject } from "../../../../dht/peer/protocol.ts";
import { type LineAndBytes, lineAndBytesOf } from "../../../http/transfer/line-and-bytes.ts";
import { closeSignal, sendJson } from "../../../http/transfer/responses.ts";
import { type AnswerTo, type ImportRequest, importRequestIn } from "../../../schemas/import.ts";
import { settingsIn } from "../../../schemas/restore-line.ts";
import { expressPath } from "../../../schemas/routes.ts";
import { authorize } from "../../../serving/authorize.ts";
import type { OperatorContext } from "../../../serving/context.ts";
import { describeDestination } from "./destination.ts";
import { noteKeys, setKey, setPolicy } from "./iam.ts";
import { listCurrent, listImported, lookUpImported, putMarker, putObject } from "./versions.ts";

/** `POST /import/`: the steps of `cask import`. Each may be repeated. */
export function importRoutes(context: OperatorContext): Router {
  return Router().post(expressPath("import"), async (req, res) => {
    authorize(context, req, {});
    const body = lineAndBytesOf(req, context);
    try {
      const request = importRequestIn(parseJsonObject(await body.line()));
      if (request.action !== "putObject") await body.end();
      sendJson(res, 200, await answer(context, request, body, closeSignal(res)));
    } finally {
      await body.close();
    }
  });
}

async function answer(
  context: OperatorContext,
  request: ImportRequest,
  body: LineAndBytes,
  signal: AbortSignal,
): Promise<AnswerTo<ImportRequest["action"]>> {
  const { objects } = context;
  const { importedBuckets, importedVersions } = objects;
  const changed = () => ({ isChanged: true });
  switch (request.action) {
    case "describe":
      return describeDestination(context, request.source);
    case "setMinioOrigin":
      return objects.bucketRequests.setMinioOrigin().then(changed);
    case "openBucket": {
      const isClaimed = await importedBuckets.open({ ...request, wanted: settingsIn(request.settings) });
      const settings = objects.buckets.settings(request.bucket);
      return { isClaimed, hasPolicy: settings.policy !== null, settings };
    }
    case "setBucket": {
      const { bucket, title, settings, isDryRun } = request;
      return { isChanged: await importedBuckets.set(bucket, title, settingsIn(settings), isDryRun) };
    }
    case "noteComplete":
      return importedBuckets.noteComplete(request.bucket, request.completeMs).then(changed);
    case "noteSwitch":
      return importedBuckets.noteSwitch(request.bucket).then(changed);
    case "noteLastRun":
      return importedBuckets.noteLastRun(request.bucket).then(changed);
    case "removeBucket":
      return importedBuckets.remove(request.bucket, request.isDryRun).then(changed);
    case "forgetBucket":
      return importedBuckets.forget(request.bucket).then(changed);
    case "lookUp":
      return lookUpImported(context, request);
    case "list":
      return listImported(context, request, signal);
    case "listCurrent":
      return listCurrent(context, request, signal);
    case "putMarker":
      return putMarker(context, request).then(changed);
    case "putObject":
      return putObject(context, request, body, signal).then(changed);
    case "amendVersion":
      return importedVersions.amend(request.bucket, request.id, request.attributes).then(changed);
    case "removeVersion":
      return importedVersions.remove(request.bucket, request.id).then(changed);
    case "setPolicy":
      return { isChanged: await setPolicy(context, request) };
    case "noteKeys":
      return noteKeys(context, request).then(changed);
    case "setKey":
      return { isChanged: await setKey(context, request) };
  }
}
