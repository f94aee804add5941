import { makeExactValidator, type OptionalValidatorSpec, type RequiredValidatorSpec } from "envalid";
import { type AccessKey, ANONYMOUS, readAccessKeys, SECRET_MIN_CHARS } from "../core/access-key.ts";
import { checkBucket } from "../core/bucket-name.ts";
import { messageOf } from "../core/errors.ts";
import { formatDuration } from "../core/format.ts";
import { inNetworks } from "../core/networks.ts";
import { readPublicFolder } from "../core/public-folders.ts";
import { isBitRate, parseDuration, parseRate, parseSize } from "../core/quantities.ts";
import { readWebhooks } from "../core/webhook.ts";
import { readBaseUrl, readHostPort, readNeighbors } from "../dht/cluster/neighbor-address.ts";
import { ALL_NODES } from "../dht/peer/protocol.ts";
import { Pattern } from "../model/iam/policy/pattern.ts";
import { authoritiesIn } from "./authorities.ts";
import { readBackupSetting, scheduleInWords } from "./backup-setting.ts";

/** What docs/settings.md says of a setting. */
export interface Setting {
  readonly desc: string;
  /** A valid value other than the default. */
  readonly example: string;
  /** The default, or its description. */
  readonly shown: string;
  /** Never shown or logged. */
  readonly secret?: true;
  /** Spells out a valid value whose units could be misread. */
  readonly inWords?: (text: string) => string;
}

interface Row extends Omit<Setting, "shown"> {
  /** The default value, as an operator would write it. */
  readonly default?: string;
  /** Describes a default that is not constant. */
  readonly shown?: string;
  readonly requiredWhen?: (values: Record<string, unknown>) => boolean;
}

/** Makes a validator for envalid. `read` throws an Error that says what is expected. */
function validator<T extends NonNullable<unknown>>(
  read: (text: string) => T,
  explanations: Pick<Setting, "inWords"> = {},
) {
  function describe(row: Row & { readonly default: string }): RequiredValidatorSpec<T> & Setting;
  function describe(row: Row & { readonly default?: undefined }): OptionalValidatorSpec<T> & Setting;
  function describe({ default: text, shown = text || "none", ...row }: Row): unknown {
    return {
      ...makeExactValidator(read)(),
      ...explanations,
      ...row,
      default: text === undefined ? text : read(text),
      shown,
    };
  }
  return describe;
}

export const text = validator((value) => value);
export const url = validator(readBaseUrl);
export const neighbors = validator(readNeighbors);
export const webhooks = validator(readWebhooks);
export const backup = validator(readBackupSetting, { inWords: (value) => scheduleInWords(readBackupSetting(value)) });
export const hostPort = validator(readHostPort);

export const whole = (min: number, max: number) => validator(readWhole(min, max));

function readWhole(min: number, max: number) {
  return (text: string) => {
    if (/^\d+$/.test(text.trim()) && Number(text) >= min && Number(text) <= max) return Number(text);
    throw new Error(`expected a whole number from ${min} to ${max}`);
  };
}

export const port = (min: number) => whole(min, 65_535);

function orOff<T extends NonNullable<unknown>>(read: (text: string) => T) {
  return validator((text): T | "off" => (text.trim().toLowerCase() === "off" ? "off" : read(text)));
}

export const portOrOff = orOff(readWhole(0, 65_535));

export const urlOrOff = orOff((text) => {
  if (/^https?:\/\//.test(text) && URL.canParse(text)) return text;
  throw new Error("expected a URL such as https://cask.example.com, or off");
});

export const httpPort = validator((text) => {
  if (!text.startsWith("tcp://")) return readWhole(0, 65_535)(text);
  throw new Error(
    `"${text}" was set by Kubernetes for a service named "cask": set enableServiceLinks: false in the pod, or ` +
      "rename the service",
  );
});

export const replicas = whole(1, ALL_NODES);
export const replicasOrAll = validator((text) =>
  text.trim().toLowerCase() === "all" ? ALL_NODES : readWhole(1, ALL_NODES)(text),
);

/** Eleven days: a timer of more than 24 days would fire at once. */
const TIMER_MAX_SECONDS = 1_000_000;
const YEAR_SECONDS = 365 * 86_400;

function duration(min: number, max: number, shownMax: string) {
  const read = (text: string) => {
    const ms = parseDuration(text, "s");
    if (ms >= min * 1_000 && ms <= max * 1_000) return ms;
    throw new Error(`expected seconds, or a time such as 10m or 1h30m, from ${min} seconds to ${shownMax}`);
  };
  return validator(read, { inWords: (value) => formatDuration(read(value)) });
}

/** For timers: "90", "0.5", "10m", "1.5h", "1h30m". Returns milliseconds. */
export const seconds = (min: number) => duration(min, TIMER_MAX_SECONDS, "11 days");

/** Like `seconds`, for times that are only compared with a clock. */
export const period = duration(0, 100 * YEAR_SECONDS, "100 years");

/** For how long data is kept. Whoever writes "30" or "6M" means days or months, and would get seconds or minutes. */
export const retention = validator(readRetention, { inWords: (value) => formatDuration(readRetention(value)) });

function readRetention(text: string): number {
  const ms = text.trim() === "0" ? 0 : parseDuration(text);
  if (ms <= 100 * YEAR_SECONDS * 1_000) return ms;
  throw new Error("expected 0, or a time with a clear unit, such as 30m, 12h or 180d, up to 100 years");
}

function readBytes(min: number, max: number, parse = parseSize) {
  return (text: string) => {
    const value = parse(text);
    if (value >= min && value <= max) return value;
    const least = min > 0 ? `, at least ${min}` : "";
    const most = max < Number.MAX_SAFE_INTEGER ? `, at most ${max}` : "";
    throw new Error(`expected bytes: a number, or one with a unit such as 512MiB, 1GiB or 10GB${least}${most}`);
  };
}

/** "1073741824", "512MiB", "1.5 GiB", "10GB", "10G", "10Gi". */
export const bytes = (min: number, max = Number.MAX_SAFE_INTEGER) => validator(readBytes(min, max));

/** Whoever writes a lower number without a unit means kilobytes or megabytes. */
const BARE_RATE_MIN_BYTES = 1e6;

/** Bytes for each second: "20MB" or "20MB/s". */
export const rate = validator((text) => {
  if (isBitRate(text)) throw new Error("expected bytes per second rather than bits, such as 20MB/s");
  const bytesPerSecond = readBytes(1, Number.MAX_SAFE_INTEGER, parseRate)(text);
  const hasUnit = /^[\d.\s]*[a-z]/i.test(text);
  if (!hasUnit && bytesPerSecond < BARE_RATE_MIN_BYTES) throw new Error("expected a rate with a unit, such as 20MB");
  return bytesPerSecond;
});

export const flag = validator(readFlag);
export const flagOrHint = validator(
  (text) => (["auto", "hint"] as const).find((word) => word === text.trim()) ?? readFlag(text),
);

function readFlag(text: string): boolean {
  if (/^(true|1|yes|on)$/i.test(text.trim())) return true;
  if (/^(false|0|no|off)$/i.test(text.trim())) return false;
  throw new Error("expected true or false");
}

/** `choices` are in lower case. Operators may write them in any case. */
export const choice = <T extends string>(...choices: readonly T[]) =>
  validator((text) => {
    const found = choices.find((each) => each === text.trim().toLowerCase());
    if (found !== undefined) return found;
    throw new Error(`expected one of ${choices.join(", ")}`);
  });

export const secret = validator((text) => {
  if (text.length < 8) throw new Error("expected at least 8 characters");
  if (text.length > 256) throw new Error("expected at most 256 characters");
  // sent to Go nodes in a header, which allows no other characters
  if (/^[\x21-\x7e]([\x20-\x7e]*[\x21-\x7e])?$/.test(text)) return text;
  throw new Error("expected printable ASCII characters, with no space or line end before or after them");
});

export const accessKeys = validator((text) => {
  const keys = readAccessKeys(text, checkBucket);
  if (keys.length > 0 || text === "") return keys;
  throw new Error("expected at least one key; do not set it if everybody may read and write");
});

export const adminKey = validator((text): AccessKey => {
  const [, name = ANONYMOUS, secret = ""] =
    /^"(?=[^"]*[ :,])([^"\n]+)":(.*)$/s.exec(text) ?? /^([^\s:,]+):(.*)$/s.exec(text) ?? [];
  if (name !== ANONYMOUS && Buffer.byteLength(secret) >= SECRET_MIN_CHARS)
    return { name, secret, right: "admin", buckets: null };
  throw new Error(
    `expected NAME:SECRET. The name is not ${ANONYMOUS}, and needs double quotes if it has spaces, commas or colons; the secret has at least ${SECRET_MIN_CHARS} characters`,
  );
});

function entriesOf(text: string): string[] {
  return text === "" ? [] : text.split(",").map((entry) => entry.trim());
}

export const publicFolders = validator((text) => entriesOf(text).map(readPublicFolder));

export const networks = validator((text): readonly string[] => {
  inNetworks(entriesOf(text));
  return entriesOf(text);
});

export const documentUrl = validator((text) => {
  const given = URL.parse(text);
  if (given && /^https?:$/.test(given.protocol) && given.username + given.password === "") return given.href;
  throw new Error("expected a URL with https:// or http://, and without a password");
});

export const subjectRules = validator((text) =>
  entriesOf(text).map((entry) => {
    const [, subject, policy] = /^(.+)=([^=]+)$/.exec(entry) ?? [];
    if (!subject || !policy) throw new Error("expected PATTERN=POLICY, separated by commas");
    Pattern.read(subject);
    return { subject, policy };
  }),
);

export const origins = validator((text): readonly string[] => {
  const entries = entriesOf(text);
  if (entries.every((entry) => /^\S+$/.test(entry) && !/\*.*\*/.test(entry))) return entries;
  throw new Error("expected origins such as https://app.example.com, each with at most one *");
});

export const region = validator((text) => {
  if (/^[\w-]{1,64}$/.test(text)) return text;
  throw new Error("expected a name such as eu-central-1");
});

export const buckets = validator((text): readonly string[] => {
  const names = entriesOf(text);
  for (const name of names) checkBucket(name);
  return names;
});

/** TLS ignores a file without certificates silently; here it is an error. */
export const certificates = validator((file) => {
  try {
    authoritiesIn(file);
    return file;
  } catch (error) {
    throw new Error(`${file} is not a readable certificate (PEM): ${messageOf(error)}`);
  }
});

export const prefix = validator((text) => text.replace(/^\/+|\/+$/g, ""));

/** Parses a URL path, and drops a slash at its end. */
export const path = validator((text) => {
  if (/^\/([\w.~-]+(\/[\w.~-]+)*\/?)?$/.test(text)) return text.replace(/\/$/, "");
  throw new Error("expected a path such as /storage, of letters, digits, dots, dashes and underscores");
});

export const database = validator((text) => {
  const isFile = !/^\w+:/.test(text);
  const isPostgres = /^postgres(ql)?:\/\/./.test(text); // `unsupportedLogin` checks the rest
  if (isFile || isPostgres) return text;
  throw new Error("expected postgres://USER:PASSWORD@HOST/DATABASE, or the path of a SQLite file");
});

export const nodeId = validator((text) => {
  if (/^[A-Za-z0-9._-]{1,64}$/.test(text)) return text;
  throw new Error("expected a UUID, or another name of 1 to 64 letters, digits, dots, dashes or underscores");
});

export const hostNames = validator((text): readonly string[] => {
  const names = entriesOf(text.toLowerCase());
  const wrong = names.find((name) => name !== "*" && !/^[a-z0-9_]([a-z0-9._-]*[a-z0-9_])?$/.test(name));
  if (wrong === undefined) return names;
  throw new Error(`"${wrong}" is not a host name; expected names without port, such as files.example.com`);
});

/** Returns keys in Base64, and entries `lost:ID`. A name before a key, as MinIO has it, stays in its entry. */
export const encryptionKeys = validator((given): readonly string[] => {
  const entries = given.replaceAll(/^\s*#.*/gm, "").match(/[^\s,]+/g) ?? [];
  return entries.map((entry, i) => {
    if (/^lost:[0-9a-f]{16}$/.test(entry)) return entry;
    const [, name = "", key] = /^(?:lost:|([^:]+:))?([A-Za-z0-9+/]{43})=?$/.exec(entry) ?? [];
    if (key !== undefined && !/^A+$/.test(key)) return name + key;
    throw new Error(`entry ${i + 1}: expected 32 random bytes in Base64, as from "openssl rand -base64 32"`);
  });
});
