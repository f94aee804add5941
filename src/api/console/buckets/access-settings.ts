import { formatCount } from "../../../core/format.ts";
import { BLOCKS, OWNERSHIPS } from "../../../model/buckets/setting-values.ts";
import { isMarked } from "../../../model/iam/policy/minio.ts";
import { type BucketAccess, OPERATIONS } from "../../access/effective-access.ts";
import { type Html, html } from "../../http/html.ts";
import { shownPolicy } from "../../serving/rules/bucket-access.ts";
import { CORS_METHODS, corsInEffect } from "../../serving/rules/cors-rules.ts";
import { accessTable, publicBadges } from "../access-table.ts";
import { choice, indented, policyEditor, select, unsavedPolicy } from "../controls.ts";
import { ruleFields } from "./settings-fields.ts";
import {
  ASK_FIRST,
  faultIn,
  mayChange,
  type SettingsPage,
  type SettingsSection,
  settingsForm,
} from "./settings-section.ts";

const OPENED_BY = {
  "no keys": html`This server has no access keys, so these settings have no effect until you set <code>CASK_ACCESS_KEYS</code>.`,
  "anonymous key": html`That includes the permissions of <code>anonymous</code> in <code>CASK_ACCESS_KEYS</code>, which only a Deny can limit.`,
};

const BLOCK_LABELS = {
  BlockPublicAcls: "Refuse new public ACLs",
  IgnorePublicAcls: "Ignore existing public ACLs",
  BlockPublicPolicy: "Refuse new public bucket policies",
  RestrictPublicBuckets: "Ignore what the bucket policy allows",
};

export const ACCESS_SECTIONS: readonly SettingsSection[] = [
  {
    topic: "access",
    title: "Public access",
    shownBy: "s3:GetBucketAcl",
    state: accessState,
    explanation: ({ openedBy }) => html`What anyone can do without an access key. ${openedBy && OPENED_BY[openedBy]}`,
    details: ({ bucket, anonymous }) => accessTable(new Map([[bucket, anonymous]])),
    editor: (page, fields, save) => save(accessForm(page, fields)),
  },
  {
    topic: "policy",
    title: "Bucket policy",
    shownBy: "s3:GetBucketPolicy",
    state: ({ settings: { policy }, isIntact }) => {
      if (policy !== null) return "Set";
      return isIntact ? "None" : "None that can be read";
    },
    explanation: explainPolicy,
    details: policyDetails,
    editor: (page, fields, save) => save(policyForm(page, fields)),
  },
  {
    topic: "block",
    title: "Block public access",
    shownBy: "s3:GetBucketPublicAccessBlock",
    state: ({ settings }) => BLOCKS.filter((name) => settings.publicAccessBlock?.[name]).join(", ") || "Off",
    explanation: ({ openedBy }) => {
      const caveat = openedBy ? " It does not limit what CASK_ACCESS_KEYS leaves open." : "";
      return `Keeps ACLs and the bucket policy from making objects public.${caveat}`;
    },
    editor: (_page, fields, save) => {
      const boxes = BLOCKS.map((name) =>
        choice("checkbox", fields, { name: "block", value: name }, html`${BLOCK_LABELS[name]} <small>${name}</small>`),
      );
      return save(html`<div class="stack">${boxes}</div>`);
    },
  },
  {
    topic: "ownership",
    title: "Object ownership",
    shownBy: "s3:GetBucketOwnershipControls",
    state: ({ settings }) => settings.ownership ?? "Not set",
    explanation: () => "With BucketOwnerEnforced, no ACL makes anything public.",
    editor: (_page, fields, save) =>
      save(
        select("Ownership", "ownership", fields, {
          "": "Not set",
          ...Object.fromEntries(OWNERSHIPS.map((each) => [each, each])),
        }),
      ),
  },
  {
    topic: "cors",
    title: "CORS",
    shownBy: "s3:GetBucketCORS",
    state: corsState,
    explanation: explainCors,
    editor: (page, fields, save) => save(corsForm(page, fields)),
  },
];

/** The choice of the public access form that describes the effective access exactly, if one does. */
export function presetOf({ areas }: BucketAccess): Record<string, string> {
  const [whole, ...parts] = areas;
  if (areas.some((area) => OPERATIONS.some((each) => each !== "read" && area[each] !== "no"))) return {};
  if (whole?.read === "yes" && parts.length === 0) return { public: "all" };
  if (whole?.read !== "no" || parts.some(({ read, isExact }) => read !== "yes" || isExact)) return {};
  return { public: parts.length > 0 ? "some" : "none", prefixes: parts.map(({ prefix }) => prefix).join("\n") };
}

function accessState({ anonymous }: SettingsPage): Html | string {
  const badges = publicBadges(anonymous);
  if (badges.length > 0) return html`${badges}`;
  if (presetOf(anonymous)["public"] !== "none" || anonymous.configure !== "no") return "Partly public";
  return anonymous.objectAcls.includes("public-read") ? "Private, except for objects with a public ACL" : "Private";
}

function accessForm(page: SettingsPage, fields: URLSearchParams): Html {
  const presets = Object.entries({ none: "Private", all: "Public read", some: "Public read for some prefixes" });
  const prefixes = html`<textarea name="prefixes" rows="2" placeholder="public/" ${faultIn(page, "access", "prefixes")}>${fields.get("prefixes")}</textarea>`;
  return html`${ASK_FIRST}<fieldset><legend>Set the bucket to</legend>
${presets.map(([value, label]) => choice("radio", fields, { name: "public", value }, label))}
<label class="prefixes">Prefixes, one per line, each with a slash at its end ${prefixes}</label>
</fieldset><small>Saving replaces the bucket ACL and the policy's Allow statements. Deny statements and object ACLs stay.</small>`;
}

function explainPolicy({ settings: { policy }, openedBy }: SettingsPage): string {
  if (policy === null) return 'Statements need the Principal "*". For one user, attach a policy to their access key.';
  if (openedBy === "no keys") return "It has no effect, because this server has no access keys.";
  return isMarked(policy)
    ? "It comes from MinIO, so its Deny statements limit only public access. " +
        "If you add or change one, all apply to access keys too."
    : "A Deny applies to access keys too. Administrators can always change the policy.";
}

function policyForm({ refused }: SettingsPage, fields: URLSearchParams): Html {
  const own = refused?.topic === "policy" ? refused : undefined;
  if (!own?.isOutdated) return policyEditor("Policy JSON", fields.get("policy"), own?.problem);
  return html`${policyEditor("Policy JSON", fields.get("policy"))}${unsavedPolicy(own.fields.get("policy"))}`;
}

function policyDetails(page: SettingsPage): Html | false {
  const { policy } = page.settings;
  const remove = settingsForm(page, "delete-policy", html`<button class="small danger">Delete policy…</button>`);
  return (
    policy !== null &&
    html`${!mayChange(page, "policy") && html`<pre tabindex="0">${indented(shownPolicy(policy))}</pre>`}${remove}`
  );
}

function corsState({ settings: { cors }, s3Origins }: SettingsPage): string {
  if (cors.length > 0) return formatCount(cors.length, "rule");
  if (s3Origins.length === 0) return "Off";
  return `${s3Origins.includes("*") ? "Any origin" : s3Origins.join(", ")}, by the server's default`;
}

function explainCors({ settings: { cors }, s3Origins }: SettingsPage): Html {
  const rules = corsInEffect(cors, s3Origins).flatMap(({ origins, methods }) =>
    origins.length === 0
      ? []
      : `${origins.includes("*") ? "Any origin" : origins.join(", ")} may send ${methods.join(", ")} to the S3 API. `,
  );
  if (rules.length === 0) return html`The S3 API allows no cross-origin requests for this bucket.`;
  const defaultNote = html`That is the server's default (<code>CASK_S3_API_ORIGINS</code>), which a rule replaces. `;
  return html`${rules}${cors.length === 0 && defaultNote}Requests still need permission.`;
}

function corsForm(page: SettingsPage, fields: URLSearchParams): Html {
  const rules = ruleFields(fields);
  const blank = { id: "", origins: "", methods: [], headers: "*", exposed: "", maxAge: "" };
  const shown = rules.map(
    (rule, i) => html`<fieldset class="rule"><legend>Rule ${rule.id || i + 1}</legend>${ruleInputs(page, rule, i)}
<label class="choice"><input type="checkbox" name="remove" value="${i}"> Remove this rule</label></fieldset>`,
  );
  const newRule = html`<fieldset class="rule"><legend>New rule</legend>${ruleInputs(page, blank, rules.length)}</fieldset>`;
  return html`${shown}<details><summary>Add a rule</summary>${newRule}</details>`;
}

function ruleInputs(page: SettingsPage, rule: ReturnType<typeof ruleFields>[number], i: number): Html {
  const isFaulty = rule.origins
    .split(/[\s,]+/)
    .some((each) => page.refused?.problem.startsWith(`${each} is not an origin`));
  const methods = CORS_METHODS.map(
    (method) =>
      html`<label class="choice"><input type="checkbox" name="methods${i}" value="${method}" ${rule.methods.includes(method) && "checked"}> ${method}</label>`,
  );
  const origins = html`<input name="origins" value="${rule.origins}" placeholder="https://app.example.com" ${isFaulty && faultIn(page, "cors")}>`;
  return html`<input type="hidden" name="id" value="${rule.id}">
<label>Allowed origins, separated by spaces ${origins}</label>
<fieldset class="methods"><legend>Allowed methods</legend>${methods}</fieldset>
<details><summary>Headers</summary>
<label>Allowed headers <input name="headers" value="${rule.headers}"></label>
<label>Exposed headers, besides ETag <input name="exposed" value="${rule.exposed}"></label>
<label>Max age in seconds <input type="number" min="0" name="max_age" value="${rule.maxAge}"></label></details>`;
}
