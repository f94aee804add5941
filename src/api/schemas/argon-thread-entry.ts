import { argon2id } from "hash-wasm";
import { answerEach } from "../../core/threads/thread.ts";

answerEach((given: { password: string; salt: Uint8Array }) =>
  argon2id({ ...given, iterations: 1, memorySize: 65_536, parallelism: 4, hashLength: 32, outputType: "binary" }),
);
