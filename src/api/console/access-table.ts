import { type BucketAccess, combined, OPERATIONS, type Reach } from "../access/effective-access.ts";
import { type Html, html } from "../http/html.ts";

const REACH_LABELS: Readonly<Record<Reach, string>> = { yes: "Yes", no: "No", depends: "Depends", unknown: "Unknown" };
const COLUMNS = ["Read", "List", "Create", "Overwrite", "Delete", "Configure"];

/** The effective access by bucket name. Null stands for all other buckets. */
export type AccessByBucket = ReadonlyMap<string | null, BucketAccess>;

export function accessTable(all: AccessByBucket): Html {
  const others = all.size > 1 ? "Any other bucket" : "Every bucket";
  const rows = [...all].flatMap(([bucket, { areas, configure }]) =>
    areas.map((area, i) => {
      const cells = [...OPERATIONS.map((operation) => area[operation]), i === 0 && configure].map((reach, at) =>
        reach ? html`<td data-label="${COLUMNS[at]}" class="${reach}">${REACH_LABELS[reach]}</td>` : html`<td></td>`,
      );
      const resource = bucket === null ? others : html`<code>${bucket}/${area.prefix}${!area.isExact && "*"}</code>`;
      return html`<tr><th scope="row" class="wide">${resource}</th>${cells}</tr>`;
    }),
  );
  const buckets = [...all.values()];
  const reasons = [...new Set(buckets.flatMap((each) => each.reasons))];
  const notes = [
    buckets.some(({ areas }) => areas.length > 1) && "The most specific row applies.",
    reasons.length > 0 && `“Depends” on a condition or a resource in ${reasons.join("; ")}.`,
    buckets.some(({ configure }) => configure === "depends") && "“Configure” may be limited to some bucket settings.",
    buckets.some(({ configure }) => configure === "unknown") &&
      "“Unknown”: a policy is damaged, or this node has not fetched it yet.",
    buckets.some(({ objectAcls }) => objectAcls.includes("public-read")) &&
      "An object's own public-read ACL can allow reading it.",
    buckets.some(({ objectAcls }) => objectAcls.includes("private")) &&
      "An object's own private ACL overrides public read access.",
  ];
  return html`<table class="cards access"><thead><tr><th>Resource</th>${COLUMNS.map((each) => html`<th>${each}</th>`)}</tr></thead>
<tbody>${rows}</tbody></table><p><small>${notes.filter(Boolean).join(" ")}</small></p>`;
}

/** What anonymous clients may do in a bucket. */
export function publicBadges({ areas }: BucketAccess): Html[] {
  if (areas.some(({ read }) => read === "unknown")) return [html`<span class="tag bad">access unknown</span> `];
  const named = { read: "read", list: "list", write: "create", delete: "delete" } as const;
  return (["yes", "depends"] as const).flatMap((reach) => {
    const names = Object.entries(named).flatMap(([name, operation]) =>
      combined(areas.map((area) => area[operation])) === reach ? name : [],
    );
    return names.length === 0
      ? []
      : html`<span class="tag warn">${reach === "depends" && "partly "}public ${names.join(", ")}</span> `;
  });
}

/** Whether anonymous clients may read an object. */
export function objectBadge(reach: Reach = "no"): Html | false {
  const texts = { yes: "public", depends: "conditionally public", unknown: "access unknown" };
  return reach !== "no" && html` <span class="tag warn">${texts[reach]}</span>`;
}
