import { type Lock, type ObjectVersion, RETENTION_MODES } from "../../../model/metadata/object-version.ts";
import type { DefaultRetention } from "../../../model/metadata/store/versions/versioning.ts";
import { checkLockable, retentionOf, retentionPeriod } from "../../serving/rules/object-lock.ts";
import { bodyXml, currentSettings, mustExist } from "../buckets/buckets.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "../context.ts";
import { invalidArgument, S3Error } from "../errors.ts";
import { checkElements, elementsIn, malformed, textIn } from "../xml.ts";
import { configure, findVersion, setVersionHeader } from "./versioning.ts";

const MODE = "x-amz-object-lock-mode";
const UNTIL = "x-amz-object-lock-retain-until-date";
const HOLD = "x-amz-object-lock-legal-hold";

/** The object lock headers of an upload. */
export const LOCK_HEADERS = [MODE, UNTIL, HOLD];
export const BYPASS = "x-amz-bypass-governance-retention";

export const putLockConfiguration: Answer = async (exchange) => {
  await configure(exchange, { objectLock: objectLockIn(await bodyXml(exchange, "ObjectLockConfiguration")) });
};

export function objectLockIn(body: Readonly<Record<string, unknown>>): { byDefault?: DefaultRetention } {
  checkElements(body, ["ObjectLockEnabled", "Rule"]);
  if (body["ObjectLockEnabled"] !== "Enabled") throw malformed();
  const { DefaultRetention: given } = elementsIn(body["Rule"], ["DefaultRetention"]);
  return given === undefined ? {} : { byDefault: defaultIn(given) };
}

function defaultIn(element: unknown): DefaultRetention {
  const { Mode, Days, Years } = elementsIn(element, ["Mode", "Days", "Years"]);
  const mode = RETENTION_MODES.find((each) => each === Mode);
  const text = textIn(Days ?? Years) ?? "";
  if (!mode || (Days !== undefined && Years !== undefined) || !/^-?\d+$/.test(text)) throw malformed();
  return retentionPeriod(mode, Number(text), Days === undefined ? "years" : "days");
}

export const getLockConfiguration: Answer = async (exchange) => {
  const { objectLock } = await currentSettings(exchange);
  if (!objectLock) throw new S3Error(404, "ObjectLockConfigurationNotFoundError");
  const { byDefault } = objectLock;
  const Rule = byDefault && {
    DefaultRetention: { Mode: byDefault.mode, Days: byDefault.days, Years: byDefault.years },
  };
  sendXml(exchange, "ObjectLockConfiguration", { ObjectLockEnabled: "Enabled", Rule });
};

/** Returns the lock that the headers of an upload ask for. */
export async function lockIn(exchange: S3Exchange): Promise<Lock> {
  const [mode, until, hold] = LOCK_HEADERS.map((name) => exchange.request.headers[name]?.toString());
  if ((mode ?? until ?? hold) === undefined) return {};
  checkLockable(await currentSettings(exchange));
  if ((mode === undefined) !== (until === undefined))
    throw invalidArgument(`${UNTIL} and ${MODE} must both be supplied`);
  if (hold !== undefined && hold !== "ON" && hold !== "OFF")
    throw invalidArgument("Legal Hold must be either of 'ON' or 'OFF'");
  const retention = until === undefined ? undefined : retentionOf(exchange.context, mode, until);
  return { retention, legalHold: hold === undefined ? undefined : hold === "ON" };
}

/** The object lock headers of a download. */
export function headersOfLock({ retention, legalHold }: Lock): Record<string, string> {
  return {
    ...(retention && { [MODE]: retention.mode, [UNTIL]: new Date(retention.untilMs).toISOString() }),
    ...(legalHold !== undefined && { [HOLD]: legalHold ? "ON" : "OFF" }),
  };
}

/** Whether the request asks to bypass GOVERNANCE retention, and has permission to. */
export function mayBypass(exchange: S3Exchange, name: string): boolean {
  const { context, request } = exchange;
  const isAsked = String(request.headers[BYPASS]).toLowerCase() === "true";
  return (
    isAsked &&
    context.access.may(exchange, { action: "s3:BypassGovernanceRetention", bucket: request.bucket, scope: name })
  );
}

async function lockable(exchange: S3Exchange): Promise<ObjectVersion> {
  const { bucket, key: name, query } = exchange.request;
  checkLockable(await currentSettings(exchange));
  const version = await findVersion(exchange, { bucket, name }, query.get("versionId"));
  if (version.isStale) await exchange.context.objects.findLatest(bucket, name); // rejects while the metadata is stale
  setVersionHeader(exchange, version);
  return version;
}

export const putRetention: Answer = async (exchange) => {
  await mustExist(exchange);
  const body = await bodyXml(exchange, "Retention");
  checkElements(body, ["Mode", "RetainUntilDate"]);
  const mode = textIn(body["Mode"]);
  const until = textIn(body["RetainUntilDate"]);
  const retention = mode || until ? retentionOf(exchange.context, mode, until ?? "", malformed) : null;
  const version = await lockable(exchange);
  const change = { kind: "retention", retention, mayBypass: mayBypass(exchange, version.name) } as const;
  await exchange.context.objects.history.change(version, change);
  sendEmpty(exchange, 200);
};

export const getRetention: Answer = async (exchange) => {
  const { retention } = (await lockable(exchange)).details;
  if (!retention) throw notLocked();
  sendXml(exchange, "Retention", { Mode: retention.mode, RetainUntilDate: new Date(retention.untilMs).toISOString() });
};

export const putLegalHold: Answer = async (exchange) => {
  await mustExist(exchange);
  const body = await bodyXml(exchange, "LegalHold");
  checkElements(body, ["Status"]);
  if (body["Status"] !== "ON" && body["Status"] !== "OFF") throw malformed();
  await exchange.context.objects.history.change(await lockable(exchange), {
    kind: "hold",
    isOn: body["Status"] === "ON",
  });
  sendEmpty(exchange, 200);
};

export const getLegalHold: Answer = async (exchange) => {
  const { legalHold } = (await lockable(exchange)).details;
  if (legalHold === undefined) throw notLocked();
  sendXml(exchange, "LegalHold", { Status: legalHold ? "ON" : "OFF" });
};

function notLocked(): S3Error {
  return new S3Error(
    404,
    "NoSuchObjectLockConfiguration",
    "The specified object does not have a ObjectLock configuration",
  );
}
