/** Reads MinIO's IAM export into the form that the takeover translates. */

import AdmZip from "adm-zip";
import * as v from "valibot";
import { openEnvelope } from "../../../api/schemas/envelope.ts";
import { messageOf } from "../../../core/errors.ts";
import { text } from "../../../core/json.ts";
import { MIB } from "../../../core/limits.ts";
import { statementsIn } from "../../../model/iam/policy/statement-json.ts";
import { BUILT_IN } from "../../../model/iam/stored-policies.ts";
import { type Credentials, GROUP, type IamFiles, MAPPING } from "../../../server/takeover/iam.ts";
import { jsonParser, parser } from "../../../server/takeover/problems.ts";
import type { SourceConnection } from "./connection.ts";
import { withSortedLists } from "./policies.ts";
import { ADMIN_API } from "./server.ts";

const maybeText = v.nullish(text, "");
const DOCUMENT = v.looseObject({});
const USER = v.object({ secretKey: text, status: text });
const ACCOUNT = v.object({
  ...USER.entries,
  ...v.entriesFromList(["expiration", "name", "description"], maybeText),
  parent: text,
  claims: v.nullish(DOCUMENT),
});
const accountInfoIn = jsonParser(v.object({ impliedPolicy: v.boolean(), policy: maybeText, expiration: maybeText }));
const entriesIn = jsonParser(v.custom<object>((given) => typeof given === "object" && given !== null));

const NO_ACCOUNT = { sessionToken: "", expiration: "", parentUser: "", name: "", description: "" };

export interface IamExport {
  readonly files: IamFiles;
  /** Includes the built-in policies, which `files` lacks unless they were changed. */
  readonly policyNames: ReadonlySet<string>;
  /** The service accounts whose limits are unknown, with the reason. They are not in `files`. */
  readonly unreadableAccounts: ReadonlyMap<string, Error>;
}

const FILE_MAX_BYTES = 32 * MIB;

/** Throws if the file does not match its checksum. */
function fileIn(archive: AdmZip, name: string): Buffer {
  const entry = archive.getEntry(`iam-assets/${name}`);
  if (!entry) throw new Error(`MinIO's export lacks ${name}`);
  if (entry.header.size > FILE_MAX_BYTES) throw new Error(`${name} in MinIO's export has over ${FILE_MAX_BYTES} bytes`);
  return entry.getData();
}

/** Rejects unless the export is complete. MinIO ends the archive early after an error, so every file must be there. */
export async function readIamExport(connection: SourceConnection): Promise<IamExport> {
  const { body } = await connection.read({ path: `${ADMIN_API}/export-iam` });
  const archive = new AdmZip(body);
  const read = <Schema extends v.GenericSchema>(file: string, schema: Schema) => {
    const bytes = fileIn(archive, `${file}.json`);
    const parse = parser(schema);
    return new Map(Object.entries(entriesIn(bytes)).map(([name, value]) => [name, parse(value)]));
  };

  const documents = read("policies", DOCUMENT);
  const policies = new Map<string, Record<string, unknown>>();
  for (const [name, document] of documents) {
    const policy = withSortedLists(JSON.stringify(document));
    if (!isBuiltIn(name, policy)) policies.set(name, JSON.parse(policy));
  }
  const users = new Map<string, { credentials: Credentials }>();
  for (const [name, user] of read("users", USER)) users.set(name, { credentials: { ...NO_ACCOUNT, ...user } });
  const accounts = new Map<string, { credentials: Credentials }>();
  const unreadableAccounts = new Map<string, Error>();
  for (const [name, { parent, claims, ...account }] of read("svcaccts", ACCOUNT)) {
    try {
      const limits = claims ? { claims: Buffer.from(JSON.stringify(claims)) } : await limitsOf(connection, name);
      accounts.set(name, { credentials: { ...NO_ACCOUNT, ...account, parentUser: parent, ...limits } });
    } catch (error) {
      unreadableAccounts.set(name, new Error(`its policy and expiry can't be read: ${messageOf(error)}`));
    }
  }
  const groups = read("groups", GROUP);
  const ofUsers = read("user_mappings", MAPPING);
  const ofGroups = read("group_mappings", MAPPING);
  return {
    files: { policies, users, accounts, groups, ofUsers, ofGroups, hasGaps: false },
    policyNames: new Set(documents.keys()),
    unreadableAccounts,
  };
}

/**
 * MinIO of 2023 and early 2024 exports service accounts without their claims and their expiry, so each is asked for.
 */
async function limitsOf(connection: SourceConnection, accessKey: string): Promise<Partial<Credentials>> {
  const { body } = await connection.read({ path: `${ADMIN_API}/info-service-account`, query: { accessKey } });
  const { secretAccessKey } = await connection.credentials();
  const { impliedPolicy, policy, expiration } = accountInfoIn(Buffer.from(await openEnvelope(body, secretAccessKey)));
  const claims = impliedPolicy
    ? { "sa-policy": "inherited-policy" }
    : { "sa-policy": "embedded-policy", sessionPolicy: Buffer.from(withSortedLists(policy)).toString("base64") };
  return { expiration, claims: Buffer.from(JSON.stringify(claims)) };
}

/** Whether the policy has a name that MinIO defines, and says about S3 what it does by default. */
function isBuiltIn(name: string, policy: string): boolean {
  const aboutS3 = (document: string) =>
    JSON.stringify(statementsIn(document).filter(({ Action }) => ![Action].flat().every(isAdministrative)));
  if (name === "diagnostics") return aboutS3(policy) === "[]";
  const byDefault = BUILT_IN.get(name === "consoleAdmin" ? "readwrite" : name);
  const denies = policy.includes('"Deny"');
  return byDefault !== undefined && !denies && aboutS3(policy) === aboutS3(byDefault);
}

function isAdministrative(action: unknown): boolean {
  return /^(admin|kms|s3tables):/.test(String(action));
}
