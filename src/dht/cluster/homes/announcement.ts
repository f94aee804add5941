/** What a node announces: its epoch, the id of its homes if it has any, and "!" once it has checked its blobs. */
export function announcementOf(epoch: number, homesId: string | undefined, isChecked: boolean): string {
  return `${epoch}${homesId === undefined ? "" : `.${homesId}`}${isChecked ? "!" : ""}`;
}

export function epochIn(announcement: string | undefined): number {
  return Number(/^\d{1,15}/.exec(announcement ?? "")?.[0] ?? 0);
}
