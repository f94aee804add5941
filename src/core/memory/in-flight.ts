interface Link<T> {
  item: T | undefined;
  previous: Link<T> | undefined;
  next: Link<T> | undefined;
}

/**
 * The requests or operations that are under way, from the oldest, in a doubly linked list.
 *
 * A long-lived `Set` would do the same, but keeps deleted items alive until the next full garbage collection: V8 often
 * replaces its table, and the discarded tables in the old generation still point to them. Each request would then be
 * copied into the old generation, with all its buffers.
 */
export class InFlight<T extends object> {
  private first: Link<T> | undefined;
  private last: Link<T> | undefined;

  /** Returns the function that removes the item. Further calls of it have no effect. */
  add(item: T): () => void {
    const link: Link<T> = { item, previous: this.last, next: undefined };
    if (this.last) this.last.next = link;
    else this.first = link;
    this.last = link;
    return () => this.remove(link);
  }

  /** Returns a copy, so the caller may add and remove items while it goes through them. */
  items(): T[] {
    const items: T[] = [];
    for (let link = this.first; link?.item; link = link.next) items.push(link.item);
    return items;
  }

  private remove(link: Link<T>): void {
    const { item, previous, next } = link;
    if (!item) return;
    if (previous) previous.next = next;
    else this.first = next;
    if (next) next.previous = previous;
    else this.last = previous;
    // The link may be in the old generation by now, where it would keep its item and all later links alive.
    link.item = undefined;
    link.previous = undefined;
    link.next = undefined;
  }
}
