import { parentPort, Worker } from "node:worker_threads";
import { memorySizes } from "../memory/budget.ts";

/** V8 divides the limit of a young generation among two semi-spaces and a space for large objects. */
const YOUNG_SPACES_COUNT = 3;

/**
 * Answers the questions of a `Thread`, from within it. If `answer` throws or rejects, the thread ends with that error.
 */
export function answerEach<Question, Answer>(answer: (question: Question) => Answer | Promise<Answer>): void {
  let last = Promise.resolve();
  parentPort?.on("message", (question: Question) => {
    last = last.then(async () => parentPort?.postMessage(await answer(question)));
  });
  parentPort?.postMessage("");
}

/** The first message of a thread that numbers its answers. */
const IN_ANY_ORDER = "in any order";

/** Like `answerEach`, but a question does not wait for the answers to earlier ones. */
export function answerConcurrently<Question, Answer>(answer: (question: Question) => Promise<Answer>): void {
  let askedCount = 0;
  parentPort?.on("message", async (question: Question) => {
    const number = askedCount++;
    parentPort?.postMessage([number, await answer(question)]);
  });
  parentPort?.postMessage(IN_ANY_ORDER);
}

/** A thread that answers questions. It starts when it is first needed, and only once. */
export class Thread<Question, Answer> {
  private readonly program: URL;
  private readonly data: unknown;
  /** The open questions, by their numbers. */
  private readonly asked = new Map<number, PromiseWithResolvers<Answer>>();
  private askedCount = 0;
  private worker: Worker | undefined;
  private hasStarted = false;
  private ended: Error | undefined;

  /** `data`: the program's `workerData`. */
  constructor(program: URL, data?: unknown) {
    this.program = program;
    this.data = data;
  }

  /** Returns whether a question need not wait for the start. */
  isReady(): boolean {
    this.start();
    return this.hasStarted && !this.ended;
  }

  /** False for a thread that could not start, because another one would fail too. */
  get hasDied(): boolean {
    return this.hasStarted && this.ended !== undefined;
  }

  /** Why the thread has ended or could not start. Undefined until then. */
  get failure(): Error | undefined {
    return this.ended;
  }

  /** Rejects if the thread has ended, or ends before its answer. */
  async ask(question: Question): Promise<Answer> {
    this.start();
    if (this.ended) throw this.ended;
    this.worker?.postMessage(question); // throws if the question can't be cloned
    this.worker?.ref(); // open questions keep the process alive, the thread itself does not
    const answer = Promise.withResolvers<Answer>();
    this.asked.set(this.askedCount++, answer);
    return answer.promise;
  }

  /** Ends the thread, whatever it is doing. */
  async close(): Promise<void> {
    this.end(new Error("the thread was closed"));
    await this.worker?.terminate();
  }

  private start(): void {
    if (this.worker || this.ended) return;
    try {
      const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_SPACES_COUNT * memorySizes().threadSemiSpaceMib };
      this.worker = new Worker(this.program, { workerData: this.data, resourceLimits });
      this.listen(this.worker);
    } catch (invalidProgram) {
      this.end(invalidProgram as Error);
    }
  }

  private listen(worker: Worker): void {
    let isNumbered = false;
    let answeredCount = 0;
    worker.on("message", (message) => {
      if (this.hasStarted) {
        const [number, answer]: [number, Answer] = isNumbered ? message : [answeredCount++, message];
        this.asked.get(number)?.resolve(answer);
        this.asked.delete(number);
      } else {
        // The "online" event is not reliable: it also fires if the program can't be loaded.
        this.hasStarted = true;
        isNumbered = message === IN_ANY_ORDER;
      }
      if (this.asked.size === 0 && !this.ended) worker.unref();
    });
    // All answers are delivered before "exit", but not before "error".
    let cause = new Error("the thread has ended");
    worker.on("error", (error: Error) => {
      cause = error;
    });
    worker.once("exit", () => this.end(cause));
    worker.unref();
  }

  private end(cause: Error): void {
    this.ended ??= cause;
    for (const { reject } of this.asked.values()) reject(this.ended);
    this.asked.clear();
  }
}
