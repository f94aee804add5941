import type { EventsStatus } from "../../model/notifications/webhooks.ts";

/** The response of `GET /webhooks/`. `targets`: the names in CASK_WEBHOOKS of this node. */
export interface WebhooksStatus extends EventsStatus {
  readonly targets: readonly string[];
}
