import { allow, forEverybody, policy } from "../access/policies.ts";
import { settingLine } from "./browser.ts";
import type { ConsoleSite } from "./console-site.ts";

/** One form of the console, and another client that changes what the form shows. */
export interface FormCase {
  readonly name: string;
  /** Prepares the state, opens the form, and fills it in. Resolves with the name of the button that sends it. */
  fill(): Promise<string | RegExp>;
  /** What the page says once the form has taken effect. */
  readonly says: string;
  /** What other clients see of the form's subject. */
  state(): Promise<unknown>;
  /** Matches the JSON of the state once the form has taken effect, and exactly once. */
  readonly effect: RegExp;
  interfere(): Promise<unknown>;
  /** What the page says if that has happened first. */
  readonly refusal?: string;
}

export const VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const TAGS = "<Tagging><TagSet><Tag><Key>other</Key><Value>1</Value></Tag></TagSet></Tagging>";
const CORS =
  "<CORSConfiguration><CORSRule><AllowedOrigin>https://other.example</AllowedOrigin>" +
  "<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>";
const PUBLIC_READ = { "x-amz-acl": "public-read" };
const OWNERSHIP = "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>";

export function blockOf(flag: string): string {
  return `<PublicAccessBlockConfiguration><${flag}>true</${flag}></PublicAccessBlockConfiguration>`;
}

/** `daysByPrefix` gives the expiration of each rule. */
export function lifecycleOf(daysByPrefix: Record<string, number>): string {
  const rules = Object.entries(daysByPrefix).map(
    ([prefix, days]) =>
      `<Rule><ID>after-${days}</ID><Status>Enabled</Status><Filter><Prefix>${prefix}</Prefix></Filter>` +
      `<Expiration><Days>${days}</Days></Expiration></Rule>`,
  );
  return `<LifecycleConfiguration>${rules.join("")}</LifecycleConfiguration>`;
}

export async function openSetting(site: ConsoleSite, title: string): Promise<void> {
  await site.open("?settings");
  await settingLine(site.page, title).click();
}

export function accessForms(site: ConsoleSite): FormCase[] {
  const publish = (prefix: string) =>
    site.s3("PUT ?policy", forEverybody(allow("GetObject", `${site.bucket}/${prefix}*`)));
  const ofPolicy = { says: "Saved.", state: () => site.read("?policy"), interfere: () => site.s3("DELETE ?policy") };
  return [
    {
      name: "Public access",
      ...ofPolicy,
      async fill() {
        await publish("old/");
        await openSetting(site, "Public access");
        await site.field("Prefixes, one").fill("old/\nnew/");
        return "Save Public access";
      },
      effect: /old\/\*.*new\/\*/,
    },
    {
      name: "Bucket policy",
      ...ofPolicy,
      async fill() {
        await publish("old/");
        await openSetting(site, "Bucket policy");
        await site.field("Policy JSON").fill(forEverybody(allow("GetObject", `${site.bucket}/new/*`)));
        return "Save Bucket policy";
      },
      effect: /new\/\*/,
    },
    {
      name: "Delete policy",
      ...ofPolicy,
      async fill() {
        await publish("old/");
        await openSetting(site, "Bucket policy");
        await site.submit("Delete policy…");
        return "Delete policy";
      },
      effect: /NoSuchBucketPolicy/,
      interfere: () => publish("other/"),
    },
    {
      name: "Block public access",
      async fill() {
        await openSetting(site, "Block public access");
        await site.field("Refuse new public ACLs").check();
        return "Save Block public access";
      },
      says: "Saved.",
      state: () => site.read("?publicAccessBlock"),
      effect: /<BlockPublicAcls>true/,
      interfere: () => site.s3("PUT ?publicAccessBlock", blockOf("RestrictPublicBuckets")),
    },
    {
      name: "Object ownership",
      async fill() {
        await openSetting(site, "Object ownership");
        await site.page.locator("[name=ownership]").selectOption("BucketOwnerEnforced");
        return "Save Object ownership";
      },
      says: "Saved.",
      state: () => site.read("?ownershipControls"),
      effect: /BucketOwnerEnforced/,
      interfere: () => site.s3("PUT ?ownershipControls", OWNERSHIP),
    },
  ];
}

export function settingForms(site: ConsoleSite): FormCase[] {
  const amount = (name: string, label: string, setting: string, effect: RegExp): FormCase => ({
    name,
    async fill() {
      await openSetting(site, name);
      await site.page.getByLabel(label, { exact: true }).fill("2");
      return `Save ${name}`;
    },
    says: "Saved.",
    state: () => site.operate(`GET /files/${site.bucket}/`),
    effect,
    interfere: () => site.operate(`PUT /files/${site.bucket}/`, { [setting]: 1_000_000 }),
  });
  return [
    {
      name: "CORS",
      async fill() {
        await openSetting(site, "CORS");
        await site.page.getByText("Add a rule").click();
        await site.field("Allowed origins").fill("https://Three.example:443");
        await site.page.getByLabel("PUT", { exact: true }).check();
        return "Save CORS";
      },
      says: "Saved.",
      state: () => site.read("?cors"),
      effect: /<AllowedOrigin>https:\/\/three.example</,
      interfere: () => site.s3("PUT ?cors", CORS),
    },
    {
      name: "a new lifecycle rule",
      async fill() {
        await openSetting(site, "Lifecycle rules");
        await site.page.getByText("New lifecycle rule").click();
        await site.field("Days until objects expire").fill("3");
        return "Add the rule";
      },
      says: "Saved.",
      state: async () => (await site.read("?lifecycle")).match(/<Days>\d+/g),
      effect: /^\["<Days>3"\]$/,
      interfere: () => site.s3("PUT ?lifecycle", lifecycleOf({ "": 9 })),
    },
    {
      name: "Remove a lifecycle rule",
      async fill() {
        await site.s3("PUT ?lifecycle", lifecycleOf({ "a/": 3, "b/": 5 }));
        await openSetting(site, "Lifecycle rules");
        return "Remove after-3";
      },
      says: "Saved.",
      state: async () => (await site.read("?lifecycle")).match(/<Prefix>[^<]*/g),
      effect: /^\["<Prefix>b\/"\]$/,
      interfere: () => site.s3("PUT ?lifecycle", lifecycleOf({ "other/": 3, "b/": 5 })),
    },
    {
      name: "Remove a CORS rule",
      async fill() {
        await site.s3("PUT ?cors", CORS.replace("other.example", "old.example"));
        await openSetting(site, "CORS");
        await site.field("Remove this rule").check();
        return "Save CORS";
      },
      says: "Saved.",
      state: () => site.read("?cors"),
      effect: /NoSuchCORSConfiguration/,
      interfere: () => site.s3("PUT ?cors", CORS),
    },
    {
      name: "bucket tags",
      async fill() {
        await openSetting(site, "Tags");
        await site.field("Key of tag 1").fill("mine");
        return "Save Tags";
      },
      says: "Saved.",
      state: () => site.read("?tagging"),
      effect: /<Key>mine</,
      interfere: () => site.s3("PUT ?tagging", TAGS),
    },
    amount("Expiry", "Delete objects after", "ttl", /:172800/),
    amount("Quota", "Refuse uploads above", "quota_bytes", /:2147483648/),
    amount("Size as a cache", "Delete old objects above", "max_bytes", /:2147483648/),
  ];
}

export function bucketForms(site: ConsoleSite): FormCase[] {
  return [
    {
      name: "Create bucket",
      async fill() {
        await site.s3("DELETE");
        await site.open("/files/");
        await site.field("New bucket").fill(site.bucket);
        return "Create bucket";
      },
      says: "There are no objects here.",
      state: async () => (await site.s3("HEAD")).status,
      effect: /200/,
      interfere: () => site.s3("PUT"),
      refusal: "exists already",
    },
    {
      name: "Delete the bucket",
      async fill() {
        await openSetting(site, "Delete the bucket");
        return `Delete ${site.bucket}`;
      },
      says: "New bucket",
      state: async () => (await site.s3("HEAD")).status,
      effect: /404/,
      interfere: () => site.s3("DELETE").then(() => site.s3("PUT")),
      refusal: "another bucket has got the name",
    },
    {
      name: "Enable versioning",
      async fill() {
        await openSetting(site, "Versioning");
        await site.submit("Enable versioning");
        return "Enable versioning";
      },
      says: "Saved.",
      state: () => site.read("?versioning"),
      effect: /Enabled/,
      interfere: () => site.s3("PUT ?versioning", VERSIONING.replace("Enabled", "Suspended")),
    },
  ];
}

export function objectForms(site: ConsoleSite): FormCase[] {
  const replace = () => site.s3("PUT /a.pdf", "other");
  const open = () => site.put("a.pdf").then(() => site.open("?details=a.pdf"));
  const openVersions = () =>
    site
      .s3("PUT ?versioning", VERSIONING)
      .then(() => site.s3("PUT /a.pdf", "first"))
      .then(open);
  const versions = async () => [(await site.read("?versions")).match(/<Version>/g)?.length, await site.read("/a.pdf")];
  const copying = (name: string, says: string, effect: RegExp): FormCase => ({
    name,
    fill: () =>
      open()
        .then(() => site.field("New object key").fill("2026/"))
        .then(() => name),
    says,
    state: () => site.keys(),
    effect,
    interfere: replace,
  });
  return [
    copying("Rename or move", "Moved the object here.", /^\["2026\/a.pdf"\]$/),
    copying("Copy", "This is the new copy.", /^\["2026\/a.pdf","a.pdf"\]$/),
    {
      name: "object tags",
      fill: () =>
        open()
          .then(() => site.field("Key of tag 1").fill("mine"))
          .then(() => "Save tags"),
      says: "Saved the tags.",
      state: () => site.read("/a.pdf?tagging"),
      effect: /<Key>mine</,
      interfere: () => site.s3("PUT /a.pdf?tagging", TAGS),
    },
    {
      name: "Make public",
      fill: () => open().then(() => "Make public"),
      says: "Set the ACL to public-read.",
      state: () => site.isPublic("a.pdf"),
      effect: /true/,
      interfere: replace,
    },
    {
      name: "Make private",
      async fill() {
        await site.s3("PUT /a.pdf", "first", PUBLIC_READ);
        await site.open("?details=a.pdf");
        return "Make private";
      },
      says: "Set the ACL to private.",
      state: () => site.isPublic("a.pdf"),
      effect: /false/,
      interfere: () => site.s3("PUT /a.pdf", "other", PUBLIC_READ),
    },
    {
      name: "Restore a version",
      fill: () => openVersions().then(() => /^Restore the version/),
      says: "Restored that version.",
      state: versions,
      effect: /^\[3,"first"\]$/,
      interfere: replace,
    },
    {
      name: "Delete version",
      async fill() {
        await openVersions();
        await site
          .button(/^Delete the version/)
          .first()
          .click();
        await site.see("can be restored here as a new version");
        return "Delete version";
      },
      says: "Deleted the version.",
      state: versions,
      effect: /^\[1,"first"\]$/,
      interfere: replace,
    },
  ];
}

export function keyForms(site: ConsoleSite): FormCase[] {
  const addKey = () => site.operate("POST /keys/", { name: site.bucket, right: "read", buckets: "docs" });
  const ofKey = (name: string, says: string, effect: RegExp, fill: () => Promise<string>): FormCase => ({
    name,
    fill: () =>
      addKey()
        .then(() => site.open(`/keys/?name=${site.bucket}`))
        .then(fill),
    says,
    async state() {
      const { keys } = JSON.parse(await site.operate("GET /keys/")) as { keys: { name: string }[] };
      return keys.filter((key) => key.name === site.bucket);
    },
    effect,
    interfere: () => site.operate("POST /keys/remove/", { name: site.bucket }).then(addKey),
  });
  const changeKey = async (change: object) => {
    await site.operate("POST /keys/change/", { name: site.bucket, ...change });
    await site.page.reload();
  };
  const accountName = () => `${site.bucket}-account`;
  const ofAccount = {
    async state() {
      const { keys } = JSON.parse(await site.operate("GET /keys/")) as { keys: { name: string }[] };
      return keys.filter((key) => key.name === accountName()).map((key) => key.name);
    },
  };
  return [
    ofKey("Attach", "Detach", /"policies":\["/, async () => "Attach"),
    ofKey("Disable", "disabled", /"isDisabled":true/, async () => `Disable ${site.bucket}`),
    ofKey("Delete an access key", "Create an access key", /^\[\]$/, async () => {
      await site.page.getByText("Delete…").click();
      return `Delete ${site.bucket}`;
    }),
    ofKey("Detach", "None attached.", /^\[\{(?!.*readonly)/, async () => {
      await changeKey({ change: "attach", policies: "readonly" });
      return "Detach readonly";
    }),
    ofKey("Enable", "Disable bucket-", /^\[\{(?!.*"isDisabled":true)/, async () => {
      await changeKey({ change: "disable" });
      return `Enable ${site.bucket}`;
    }),
    {
      ...ofKey("a new service account", "-account", /^\["[\w-]+-account"\]$/, async () => {
        await site.page.getByText("New service account").click();
        await site.page.getByLabel("Name", { exact: true }).fill(accountName());
        await site.submit("Review access…");
        return "Create access key";
      }),
      ...ofAccount,
      refusal: "has changed since the review",
    },
    {
      name: "Delete a service account",
      async fill() {
        await addKey();
        await site.operate("POST /keys/", { name: accountName(), parent: site.bucket });
        await site.open(`/keys/?name=${accountName()}`);
        await site.page.getByText("Delete…").click();
        return `Delete ${accountName()}`;
      },
      says: "Create an access key",
      ...ofAccount,
      effect: /^\[\]$/,
      interfere: () => site.operate("POST /keys/change/", { name: accountName(), change: "disable" }),
    },
  ];
}

export function policyForms(site: ConsoleSite): FormCase[] {
  const textFor = (bucket: string) => policy(allow("GetObject", `${bucket}/*`));
  const store = (bucket: string) => site.operate("POST /policies/", { name: site.bucket, policy: textFor(bucket) });
  const openStored = async () => {
    await store("old");
    await site.open("/keys/");
    await site.page.locator("summary").getByText(site.bucket, { exact: true }).click();
  };
  const common = {
    says: "Create an access key",
    async state() {
      const { policies } = JSON.parse(await site.operate("GET /policies/")) as { policies: { name: string }[] };
      return policies.filter(({ name }) => name === site.bucket);
    },
    interfere: () => store("other"),
  };
  return [
    {
      name: "New policy",
      ...common,
      async fill() {
        await site.open("/keys/");
        await site.page.getByText("New policy").click();
        await site.field("Policy name").fill(site.bucket);
        await site.field("Policy JSON").fill(textFor("mine"));
        return "Save policy";
      },
      effect: /mine/,
      refusal: "exists already",
    },
    {
      name: "an edited policy",
      ...common,
      fill: () =>
        openStored()
          .then(() => site.field("Policy JSON").fill(textFor("mine")))
          .then(() => "Save policy"),
      effect: /mine/,
    },
    {
      name: "Delete a policy",
      ...common,
      async fill() {
        await openStored();
        await site.page.getByText("Delete…").filter({ visible: true }).click();
        return `Delete the policy ${site.bucket}`;
      },
      effect: /^\[\]$/,
    },
  ];
}

export function lockForms(site: ConsoleSite): FormCase[] {
  const enableLock = () =>
    site.s3(
      "PUT ?object-lock",
      "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>",
    );
  const openObject = async () => {
    await site.s3("PUT ?versioning", VERSIONING);
    await enableLock();
    await site.put("a");
    await site.open("?details=a");
  };
  const replace = () => site.s3("PUT /a", "other");
  return [
    {
      name: "Enable object lock",
      async fill() {
        await site.s3("PUT ?versioning", VERSIONING);
        await openSetting(site, "Object lock");
        await site.submit("Enable object lock…");
        return "Enable object lock";
      },
      says: "Saved.",
      state: () => site.read("?object-lock"),
      effect: /<ObjectLockEnabled>Enabled/,
      interfere: enableLock,
    },
    {
      name: "Place legal hold",
      fill: () => openObject().then(() => "Place legal hold"),
      says: "Placed a legal hold.",
      state: () => site.read("/a?legal-hold"),
      effect: /<Status>ON/,
      interfere: replace,
    },
    {
      name: "Save retention",
      async fill() {
        await openObject();
        await site.field("Retention mode").selectOption("GOVERNANCE");
        await site.field("Retain until").fill("2099-01-01T00:00");
        await site.submit("Save retention…");
        return "Save retention";
      },
      says: "Saved the retention.",
      state: () => site.read("/a?retention"),
      effect: /GOVERNANCE/,
      interfere: replace,
    },
  ];
}

/** These need a master key on the nodes. */
export function serviceForms(site: ConsoleSite): FormCase[] {
  const encryption =
    "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm>" +
    "</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
  const notification =
    "<NotificationConfiguration><QueueConfiguration><Queue>arn:minio:sqs::hook:webhook</Queue>" +
    "<Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>";
  return [
    {
      name: "a new notification",
      async fill() {
        await openSetting(site, "Bucket notifications");
        await site.page.getByText("New notification").click();
        await site.field("s3:ObjectCreated:*").check();
        return "Add notification";
      },
      says: "Saved.",
      state: async () => (await site.read("?notification")).match(/s3:Object\w+/g),
      effect: /^\["s3:ObjectCreated"\]$/,
      interfere: () => site.s3("PUT ?notification", notification),
    },
    {
      name: "Remove a notification",
      async fill() {
        await site.s3("PUT ?notification", notification.replace("ObjectRemoved", "ObjectCreated"));
        await openSetting(site, "Bucket notifications");
        return "Remove notification 1";
      },
      says: "Saved.",
      state: async () => (await site.read("?notification")).match(/s3:Object\w+/g),
      effect: /^null$/,
      interfere: () => site.s3("PUT ?notification", notification),
    },
    {
      name: "Default encryption",
      async fill() {
        await openSetting(site, "Default encryption");
        await site.field("Encryption type").selectOption("AES256");
        return "Save Default encryption";
      },
      says: "Saved.",
      state: () => site.read("?encryption"),
      effect: /AES256/,
      interfere: () => site.s3("PUT ?encryption", encryption),
    },
  ];
}
