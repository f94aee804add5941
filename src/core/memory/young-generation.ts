import { setFlagsFromString } from "node:v8";

/** From so many files on, their objects cost more than the buffers of transfers. */
const MANY_FILES_COUNT = 200;

/** V8 frees the buffers of a transfer when the young generation is full. At its first size, that is early. */
export function keepYoungGenerationSmall(): void {
  setFlagsFromString("--semi-space-growth-factor=1");
}

export function letYoungGenerationGrow(): void {
  setFlagsFromString("--semi-space-growth-factor=2");
}

/** Wraps a function that is called for each file. After many calls, the young generation grows as by default. */
export function growingWithFiles(onFile: (bytes: number) => void): (bytes: number) => void {
  let count = 0;
  return (bytes) => {
    if (++count === MANY_FILES_COUNT) letYoungGenerationGrow();
    onFile(bytes);
  };
}
