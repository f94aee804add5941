import { hasStatus } from "./errors.ts";

/**
 * How a request states its condition, the strongest form first. HTTP wants an ETag in quotes, but some servers, such as
 * Ceph 16, compare it with the ETag without them and so refuse every such request. Others refuse all conditions.
 */
const FORMS = ["quoted", "bare", "none"] as const;

export type ConditionForm = (typeof FORMS)[number];

/**
 * The server refused a conditional request, although a read afterwards found the object as the condition describes it.
 */
export class ConditionRefused extends Error {
  constructor(cause: unknown) {
    super("the server refused a condition that holds", { cause });
  }
}

/** Whether the error may be about the condition. Only a read of the object tells whether that was really false. */
export function mayConcernCondition(error: unknown): boolean {
  return hasStatus(error, 400, 404, 412, 501);
}

/** Returns the value of `If-Match`, or undefined if the request has no condition. */
export function ifMatchOf(form: ConditionForm, etag: string): string | undefined {
  if (form === "none") return undefined;
  return form === "bare" ? etag.replaceAll('"', "") : etag;
}

/**
 * Finds out which form of condition a server takes for one kind of request. A condition only narrows a race: some
 * servers ignore it without a word, so the caller must read the object before it changes it.
 */
export class Conditions {
  private readonly onUnsupported: () => void;
  private form: ConditionForm = "quoted";

  constructor(onUnsupported: () => void) {
    this.onUnsupported = onUnsupported;
  }

  /**
   * Repeats the request in the next form for as long as it rejects with ConditionRefused. A weaker form is kept only if
   * it has worked, so an error with another cause leaves later requests their condition.
   */
  async run<T>(request: (form: ConditionForm) => Promise<T>): Promise<T> {
    let refusal: unknown;
    for (const form of FORMS.slice(FORMS.indexOf(this.form))) {
      try {
        const result = await request(form);
        this.keep(form);
        return result;
      } catch (error) {
        if (!(error instanceof ConditionRefused)) throw error;
        refusal = error.cause;
      }
    }
    throw refusal;
  }

  private keep(form: ConditionForm): void {
    if (FORMS.indexOf(form) <= FORMS.indexOf(this.form)) return;
    this.form = form;
    if (form === "none") this.onUnsupported();
  }
}
