import { formatSeconds } from "../../../core/format.ts";
import type { Status } from "../status.ts";
import { type Notice, notice } from "./notice.ts";

const DAY_SECONDS = 86_400;

/** ACME clients renew when a third of the lifetime is left, which is 15 days for a certificate of 45. */
const WARN_WITHIN_SECONDS = 14 * DAY_SECONDS;
const URGENT_WITHIN_SECONDS = 3 * DAY_SECONDS;

/** A certificate that lasts only a day is always near its end, so it is urgent only once its renewal is overdue. */
const URGENT_SHARE_OF_LIFETIME = 1 / 4;

export function aboutCertificate(certificate: Status["node"]["certificate"]): Notice[] {
  if (!certificate || certificate.seconds_left > WARN_WITHIN_SECONDS) return [];
  const { subject, valid_from: validFrom, expires, seconds_left: secondsLeft } = certificate;
  const named = subject ? `The TLS certificate "${subject}"` : "The TLS certificate";
  const lifetimeSeconds = (Date.parse(expires) - Date.parse(validFrom)) / 1_000;
  const urgentSeconds = Math.min(URGENT_WITHIN_SECONDS, lifetimeSeconds * URGENT_SHARE_OF_LIFETIME);
  const hasExpired = secondsLeft < 0;
  const summary = hasExpired
    ? `${named} has expired at ${expires}.`
    : `${named} expires in ${formatSeconds(secondsLeft)}, at ${expires}.`;
  const remedy = "Clients and other nodes refuse an expired certificate. Replace its files, which needs no restart.";
  const level = hasExpired || secondsLeft <= urgentSeconds ? "bad" : "warn";
  return [{ ...notice(level, "certificate_expiry", summary, remedy), subject: `${subject} ${expires}` }];
}
