/** Malformed or unauthenticated input. `reason`: a metric label from a fixed list. */
export class Refused extends Error {
  readonly reason: string;

  constructor(reason: string, message: string) {
    super(message);
    this.name = "Refused";
    this.reason = reason;
  }
}
