/**
 * Translates MinIO's users, groups, service accounts and policies. A key is left out unless all its limits are known.
 */
import * as v from "valibot";
import { accountPolicyIn } from "../../api/s3/admin/service-accounts.ts";
import { type AccessKey, administersAll } from "../../core/access-key.ts";
import { messageOf } from "../../core/errors.ts";
import { text } from "../../core/json.ts";
import { EXPIRY_MAX_MS } from "../../model/buckets/settings.ts";
import { checkKey, checkSecret } from "../../model/iam/key-validation.ts";
import { KEYS_MAX_COUNT } from "../../model/iam/stored-keys.ts";
import {
  ATTACHED_MAX_COUNT,
  BUILT_IN,
  checkPolicy,
  fromMinio,
  POLICIES_MAX_COUNT,
} from "../../model/iam/stored-policies.ts";
import { readConfig } from "./content.ts";
import { jsonParser, type Problems } from "./problems.ts";
import { IAM_FOLDER, type IAM_KINDS, type Volume } from "./volume.ts";

const maybeText = v.nullish(text, "");
const documentIn = jsonParser(v.looseObject({}));
const identityIn = jsonParser(
  v.object({
    credentials: v.object({
      secretKey: text,
      ...v.entriesFromList(["status", "sessionToken", "expiration", "parentUser", "name", "description"], maybeText),
    }),
  }),
);
export const GROUP = v.object({ status: text, members: v.nullish(v.array(text), []) });
export const MAPPING = v.object({ policy: maybeText });
const groupIn = jsonParser(GROUP);
const mappingIn = jsonParser(MAPPING);
const claimsIn = jsonParser(
  v.object({ "sa-policy": v.picklist(["inherited-policy", "embedded-policy"]), sessionPolicy: maybeText }),
);

/** A service account's claims are in its session token, unless they are given apart. */
export type Credentials = ReturnType<typeof identityIn>["credentials"] & { readonly claims?: Buffer };

type ConfiguredKey = Omit<AccessKey, "secret">;

/** cask's policies can't allow administration, so only the S3 part of `consoleAdmin` is left. */
const MINIO_POLICIES = new Map([...BUILT_IN, ["consoleAdmin", BUILT_IN.get("readwrite") as string]]);

export interface SourceIam {
  readonly policies: ReadonlyMap<string, string>;
  /** Service accounts follow their parents, and have no `parentId` yet. */
  readonly keys: readonly AccessKey[];
  /** Messages about what will work differently than in MinIO. They do not stop the start. */
  readonly notes: readonly string[];
}

/** Files by name. An unreadable one is undefined. */
type FilesOf<Content> = ReadonlyMap<string, Content | undefined>;

export interface IamFiles {
  readonly policies: FilesOf<Record<string, unknown>>;
  readonly groups: FilesOf<v.InferOutput<typeof GROUP>>;
  readonly ofUsers: FilesOf<v.InferOutput<typeof MAPPING>>;
  readonly ofGroups: FilesOf<v.InferOutput<typeof MAPPING>>;
  /** Whether any of the files above may be missing. */
  readonly hasGaps: boolean;
  readonly users: FilesOf<{ readonly credentials: Credentials }>;
  readonly accounts: FilesOf<{ readonly credentials: Credentials }>;
}

/** `configured`: CASK_ACCESS_KEYS, with the root user. */
export async function readIam(
  volume: Volume,
  configured: readonly AccessKey[],
  problems: Problems,
): Promise<SourceIam> {
  return translateIam(await readFiles(volume, problems), configured, problems);
}

export async function translateIam(
  files: IamFiles,
  configured: readonly ConfiguredKey[],
  problems: Problems,
): Promise<SourceIam> {
  const iam = new Translation(files, configured);
  for (const [name, file] of files.users) {
    if (file) await problems.attempt(`the user ${name}`, () => iam.addUser(name, file.credentials));
  }
  for (const [name, file] of files.accounts) {
    if (file) await problems.attempt(`the service account ${name}`, () => iam.addAccount(name, file.credentials));
  }
  for (const name of files.policies.keys()) {
    try {
      iam.addPolicy(name);
    } catch (error) {
      iam.notes.push(messageOf(error));
    }
  }
  if (files.groups.size > 0)
    iam.notes.push("cask has no groups: users get the policies of their enabled groups directly");
  return iam;
}

async function readFiles(volume: Volume, problems: Problems): Promise<IamFiles> {
  let hasGaps = false;
  const read = async <T>(kind: (typeof IAM_KINDS)[number], parse: (bytes: Buffer) => T) => {
    const top = `${IAM_FOLDER}/${kind}`;
    const files = new Map<string, T | undefined>();
    const before = problems.count;
    for await (const folder of volume.objectsIn(top, problems)) {
      const name = folder.slice(top.length + 1).replace(kind.startsWith("policydb") ? /\.json$/ : /\/\w+\.json$/, "");
      files.set(
        name,
        await problems.attempt(folder, async () =>
          parse(volume.masterKeys.openConfig(folder, await readConfig(volume, folder))),
        ),
      );
    }
    // Further problems come from folders, which may hide any file.
    hasGaps ||= problems.count - before > [...files.values()].filter((file) => !file).length;
    return files;
  };
  const limits = {
    policies: await read("policies", documentIn),
    groups: await read("groups", groupIn),
    ofUsers: await read("policydb/users", mappingIn),
    ofGroups: await read("policydb/groups", mappingIn),
    hasGaps,
  };
  return { ...limits, users: await read("users", identityIn), accounts: await read("service-accounts", identityIn) };
}

/** Each method throws if cask can't keep its subject. */
class Translation implements SourceIam {
  readonly policies = new Map<string, string>();
  readonly keys: AccessKey[] = [];
  readonly notes: string[] = [];
  private readonly files: IamFiles;
  private readonly configured: readonly ConfiguredKey[];

  constructor(files: IamFiles, configured: readonly ConfiguredKey[]) {
    this.files = files;
    this.configured = configured;
  }

  addPolicy(name: string): void {
    if (this.policies.has(name)) return;
    try {
      if (this.policies.size >= POLICIES_MAX_COUNT) throw new Error(`cask has at most ${POLICIES_MAX_COUNT} policies`);
      const file = readable(this.files.policies, name, "its file");
      const stored = fromMinio(file ? JSON.stringify(file["Policy"] ?? file) : (MINIO_POLICIES.get(name) as string));
      checkPolicy(name, stored);
      this.policies.set(name, stored);
    } catch (error) {
      throw new Error(`cask can't keep the policy ${name}: ${messageOf(error)}`);
    }
  }

  addUser(name: string, credentials: Credentials): void {
    const attached = this.attachedTo(name);
    // MinIO ignores a policy that was removed.
    const policies = attached.filter((each) => this.files.policies.has(each) || MINIO_POLICIES.has(each));
    if (policies.length > ATTACHED_MAX_COUNT) throw new Error(`it has more than ${ATTACHED_MAX_COUNT} policies`);
    for (const policy of policies) this.addPolicy(policy);
    // Recent releases lock out the members of a disabled group, and earlier ones don't.
    const [group] =
      [...this.files.groups].find(([, each]) => each?.status === "disabled" && each.members.includes(name)) ?? [];
    this.addKey(name, group ? { ...credentials, status: "off" } : credentials, policies.length > 0 ? { policies } : {});
    if (group)
      this.notes.push(
        `the user ${name} is disabled, because its group ${group} is: "mc admin user enable" undoes that`,
      );
    const administering = attached.find(
      (each) => /^(consoleAdmin|diagnostics)$/.test(each) || this.policies.get(each)?.includes('"admin:'),
    );
    if (administering)
      this.notes.push(`the user ${name} keeps the S3 permissions of ${administering}, but can't administer cask`);
  }

  addAccount(name: string, credentials: Credentials): void {
    const { parentUser: parent, sessionToken, name: label, description } = credentials;
    const parents = [
      ...this.keys.filter(({ account }) => !account),
      ...this.configured.filter((key) => administersAll(key) && !this.files.users.has(key.name)),
    ];
    if (!parents.some((key) => key.name === parent))
      throw new Error(`its parent ${parent} is neither the root user nor a user that is kept`);
    const claims = claimsIn(credentials.claims ?? Buffer.from(sessionToken.split(".")[1] ?? "", "base64url"));
    const policy =
      claims["sa-policy"] === "embedded-policy"
        ? accountPolicyIn(documentIn(Buffer.from(claims.sessionPolicy, "base64")))
        : undefined;
    const account = { parent, parentId: "", policy, label: label || undefined, description: description || undefined };
    this.addKey(name, credentials, { account });
  }

  private attachedTo(user: string): string[] {
    const { groups, ofUsers, ofGroups, hasGaps } = this.files;
    if (hasGaps) throw new Error("a folder that may have its policies is unreadable");
    const mappings = [readable(ofUsers, user, "the list of its policies")];
    for (const name of groups.keys()) {
      const group = readable(groups, name, `the group ${name}, to which it may belong,`);
      if (group?.status !== "disabled" && group?.members.includes(user))
        mappings.push(readable(ofGroups, name, `the list of policies of its group ${name}`));
    }
    return [...new Set(mappings.flatMap((each) => each?.policy.split(",") ?? []).map((name) => name.trim()))];
  }

  private addKey(
    name: string,
    { secretKey: secret, status, expiration }: Credentials,
    more: Pick<AccessKey, "policies" | "account">,
  ): void {
    const endsMs = expiration ? Math.min(Date.parse(expiration), EXPIRY_MAX_MS) : 0;
    if (Number.isNaN(endsMs)) throw new Error("its expiration is invalid");
    const limits = {
      ...(endsMs > 0 && { endsMs }),
      ...(!/^(on|enabled|)$/.test(status) && { isDisabled: true as const }),
    };
    const key: AccessKey = { name, secret, right: "read", buckets: [], isUser: true, ...limits, ...more };
    checkKey(key, false);
    checkSecret(secret, key);
    if ([...this.configured, ...this.keys].some((each) => each.name === name))
      throw new Error("another access key has this name");
    if (this.keys.length >= KEYS_MAX_COUNT) throw new Error(`cask has at most ${KEYS_MAX_COUNT} access keys`);
    this.keys.push(key);
  }
}

/** Returns undefined if there is no such file, and throws if it is unreadable. */
function readable<T>(files: ReadonlyMap<string, T | undefined>, name: string, what: string): T | undefined {
  if (files.has(name) && !files.get(name)) throw new Error(`${what} is unreadable`);
  return files.get(name);
}
