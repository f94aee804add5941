import type { IncomingMessage } from "node:http";
import { CaskError } from "../../core/errors.ts";
import { isBelow } from "../../core/grants.ts";
import type { Action } from "../../model/iam/policy/actions.ts";
import type { ObjectEvent } from "../../model/metadata/store/events/event.ts";
import { cursorExpired } from "../../model/notifications/feed-cursor.ts";
import type { Access } from "../access/access.ts";
import { type Caller, withConditions } from "../access/caller.ts";
import { NEVER_PUBLIC } from "../access/route-questions.ts";

export interface Watching {
  readonly access: Access;
  readonly req: IncomingMessage;
  /** Looks the credentials up again. */
  readonly caller: () => Caller;
  readonly bucket: string;
  readonly prefix: string;
  /** The action that the request needs besides the permission to list. */
  readonly action: Extract<Action, "s3:ListenBucketNotification" | "s3:ListBucketVersions">;
}

/**
 * A request for events. It sees what a listing with its prefix would show, by the permissions that it has at each
 * moment.
 */
export class Watcher {
  private readonly watching: Watching;

  /** Throws as `authorize` does. */
  constructor(watching: Watching) {
    this.watching = watching;
    this.authorize();
  }

  /**
   * Returns the caller and what it may list now. Throws if that is nothing, for example because its key was removed.
   */
  authorize() {
    const { access, req, bucket, prefix, action } = this.watching;
    const caller = withConditions(this.watching.caller(), { prefix, delimiter: undefined });
    const views = [action, "s3:ListBucket" as const].map((each) => {
      const question = { action: each, bucket, ...NEVER_PUBLIC };
      access.admit(req, caller, question);
      const names = access.listFilter(caller, question);
      if (names.overlaps(prefix)) return names;
      throw new CaskError("FORBIDDEN", `this request may list only ${names.prefixes.join(", ")}`);
    });
    return { caller, views };
  }

  /**
   * Returns the events that the caller may see. Throws as `authorize` does.
   *
   * A client that `isResumed` may know the objects of a deleted bucket, so it gets CURSOR_EXPIRED rather than silently
   * missing their events.
   */
  visible(events: readonly ObjectEvent[], isResumed = false): ObjectEvent[] {
    const { access, prefix } = this.watching;
    const { caller, views } = this.authorize();
    const isShown = (name: string) => views.every((names) => names.isAll || (names.has(name) && isBelow("", name)));
    const isHidden = access.history.hiddenFrom(caller);
    if (isResumed && events.some(({ version }) => isHidden(version)))
      throw cursorExpired("the bucket was deleted after it, and this access key may not read its history");
    return events.filter(
      ({ version }) => version.name.startsWith(prefix) && isShown(version.name) && !isHidden(version),
    );
  }

  mayRead({ version: { bucket, name } }: ObjectEvent): boolean {
    return this.watching.access.may(this.watching.caller(), {
      action: "s3:GetObject",
      bucket,
      scope: name,
      ...NEVER_PUBLIC,
    });
  }
}
