import { cannotStart, type MinioVariables } from "./variables.ts";

const PREFIX = "MINIO_NOTIFY_WEBHOOK_";
const ENABLE = `${PREFIX}ENABLE`;

/** Returns CASK_WEBHOOKS. As in MinIO, a target must be enabled, and one without an id has the name `_`. */
export function webhooksIn(minio: MinioVariables): string | undefined {
  const ends = minio.unread().flatMap((name) => (`${name}_`.startsWith(`${ENABLE}_`) ? name.slice(ENABLE.length) : []));
  const entries = ends.flatMap((end) => {
    const get = (name: string) => minio.get(PREFIX + name + end)?.trim();
    const url = get("ENDPOINT");
    const options = { token: get("AUTH_TOKEN"), cert: get("CLIENT_CERT"), key: get("CLIENT_KEY") };
    for (const needless of ["QUEUE_DIR", "QUEUE_LIMIT", "COMMENT"]) get(needless); // the metadata is the queue
    if (minio.isOff(ENABLE + end)) return [];
    const href = URL.parse(url ?? "")?.href ?? "";
    if (!/^https?:/.test(href)) throw cannotStart(`${PREFIX}ENDPOINT${end}: expected a URL with http or https`);
    const assignments = Object.entries(options).flatMap(([name, value]) =>
      value ? `${name}=${encodeURIComponent(value)}` : [],
    );
    return [`${end.slice(1) || "_"}=${href}`, ...assignments].join(" ");
  });
  return entries.join("\n") || undefined;
}
