import { type Content, differenceAt, sizeOf } from "./content.ts";
import { type PendingWrite, Register } from "./register.ts";

const ABSENT = "(absent)";

/** The server chooses what an undelete or a rollback restores, so any upload to the same object is accepted. */
const RESTORED = "(restored)";

/** Judges the response to one read. Each method that begins with `expect` throws on a violation. */
export interface Read {
  /** Returns the content that the body must have. */
  expectLabel(label: string | undefined): Content;
  /** For responses without user metadata. */
  expectBytes(bytes: Buffer): void;
  expectAbsent(): void;
  /** For a failed condition: something other than this upload must have been current. */
  expectOtherThan(label: string): void;
}

/** Knows what one object may contain. Each upload or copy has a unique label, which it stores as user metadata. */
export class Judge {
  private readonly name: string;
  private readonly current = new Register(ABSENT);
  private readonly contents = new Map<string, Content>();
  private readonly acknowledged: string[] = [];
  private uploadCount = 0;

  constructor(name: string) {
    this.name = name;
  }

  beginUpload(content: Content, label: string): PendingWrite {
    this.contents.set(label, content);
    return this.beginVersion(label);
  }

  newLabel(): string {
    return `${this.name}#${++this.uploadCount}`;
  }

  beginRestore(): PendingWrite {
    return this.beginVersion(RESTORED);
  }

  beginDelete(): PendingWrite {
    return this.current.beginWrite(ABSENT);
  }

  /** Throws unless an upload to this object has the label, and was not refused. */
  contentOf(label: string | undefined): Content {
    const content = this.contents.get(label ?? "");
    if (!content) throw new Error(`${this.name} has the version ${label}, which no complete upload has stored`);
    return content;
  }

  beginRead(): Read {
    const possible = this.current.beginRead();
    const labels = () =>
      possible().includes(RESTORED) ? [...this.contents.keys()] : possible().filter((label) => label !== ABSENT);
    const check = (holds: boolean, found: string) => {
      if (!holds) throw new Error(`${this.name} ${found}; expected one of ${possible().join(", ")}`);
    };
    return {
      expectLabel: (label) => {
        const content = this.contentOf(label);
        check(labels().includes(label ?? ""), `has the stale version ${label}`);
        return content;
      },
      expectBytes: (bytes) => {
        const contents = labels().map((label) => this.contentOf(label));
        const isKnown = contents.some((each) => sizeOf(each) === bytes.length && !differenceAt(each, 0, bytes));
        check(isKnown, `has wrong bytes (${bytes.length} in all)`);
      },
      expectAbsent: () => check(possible().includes(ABSENT), "is missing"),
      expectOtherThan: (label) => {
        const hasChanged = possible().some((other) => other !== label);
        check(hasChanged, "fails a condition that it meets");
      },
    };
  }

  /** Call it before listing all versions. The result throws unless their labels cover each write acknowledged by now. */
  beginListing(): (labels: readonly string[]) => void {
    const expected = [...this.acknowledged];
    return (labels) => {
      const lost = expected.filter((label) => label !== RESTORED && !labels.includes(label));
      if (lost.length > 0) throw new Error(`acknowledged versions are lost: ${lost.join(", ")}`);
      if (labels.length < expected.length) {
        throw new Error(`${this.name} has ${labels.length} versions after ${expected.length} acknowledged writes`);
      }
    };
  }

  private beginVersion(label: string): PendingWrite {
    const write = this.current.beginWrite(label);
    return {
      acknowledge: () => {
        write.acknowledge();
        this.acknowledged.push(label);
      },
      refuse: () => {
        write.refuse();
        this.contents.delete(label);
      },
    };
  }
}
