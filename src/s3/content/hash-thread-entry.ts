/** The entry point of `HashThread`. */
import { answerEach } from "../../core/threads/thread.ts";
import { BodyHashes, type Digests } from "./body-hashes.ts";
import type { HashQuestion } from "./hash-thread.ts";

const bodies = new Map<number, BodyHashes>();

answerEach<HashQuestion, Digests | null>(({ id, wanted, bytes }) => {
  const hashes = bodies.get(id) ?? new BodyHashes(wanted);
  if (bytes === null) {
    bodies.delete(id);
    return hashes.end();
  }
  bodies.set(id, hashes);
  hashes.update(bytes);
  return null;
});
