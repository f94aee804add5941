import { eventsUnderFaults } from "../support/processes/events-under-faults.ts";

/**
 * `npm run campaign events-faults`: eight clients write to three real nodes, while the webhook is down for a minute and
 * the sending node is killed. All events must arrive, and a copy that is kept by the feed must be exact.
 */

console.log("no event was lost, and the copy is exact:", await eventsUnderFaults(60_000));
