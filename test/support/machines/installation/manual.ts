import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Takes commands from the pages of a checkout, so that a wrong command fails as it would for an operator. */
export class Manual {
  private readonly checkout: string;

  constructor(checkout: string) {
    this.checkout = checkout;
  }

  /** `place` is a page and a heading, such as `docs/tls.md#Certificates`. */
  section(place: string): Section {
    const [page = "", heading] = place.split("#");
    const parts = readFileSync(join(this.checkout, page), "utf8").split(/^#+ (?=[A-Z\d])/m);
    const text = parts.find((part) => part.startsWith(`${heading}\n`));
    if (text === undefined) throw new Error(`the manual lacks ${place}`);
    return new Section(place, text);
  }
}

const BLOCK = /^ *```\w*\n(.*?)^ *```$/gms;

export class Section {
  private readonly place: string;
  private readonly blocks: readonly string[];
  private readonly inline: readonly string[];

  constructor(place: string, text: string) {
    this.place = place;
    this.blocks = [...text.matchAll(BLOCK)].map(([, block = ""]) => block);
    this.inline = [...text.replaceAll(BLOCK, "").matchAll(/`([^`]+)`/g)].map(([, code = ""]) => code);
  }

  /** Returns the first code block that contains these words. */
  block(words: string): string {
    return this.firstWith(words, this.blocks);
  }

  /** Returns the first command of a code block, or else the first code in the text, that contains these words. */
  command(words: string): string {
    const joined = this.blocks.map((block) => block.replaceAll("\\\n", " "));
    const lines = joined.flatMap((block) => block.split("\n")).map((line) => line.trim().replace(/^\$ /, ""));
    return this.firstWith(words, [...lines, ...this.inline]);
  }

  private firstWith(words: string, candidates: readonly string[]): string {
    const found = candidates.find((each) => each.includes(words));
    if (found === undefined) throw new Error(`${this.place} has no command with "${words}"`);
    return found;
  }
}
