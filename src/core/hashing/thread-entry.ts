/** A thread of `HashPool`. */
import { answerEach } from "../threads/thread.ts";
import type { HashQuestion } from "./hash-pool.ts";
import { LocalHash } from "./running-hash.ts";

const hashes = new Map<number, LocalHash>();

answerEach<HashQuestion, unknown>(({ id, algorithm, call }) => {
  const hash = hashes.get(id) ?? new LocalHash(algorithm);
  if (call === "digest") hashes.delete(id);
  else hashes.set(id, hash);
  return typeof call === "string" ? hash[call]() : hash.update(...call);
});
