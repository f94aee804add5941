import { setFlagsFromString } from "node:v8";

/** After this many files, collecting their JavaScript objects costs more than freeing buffers early saves. */
const MANY_FILES_COUNT = 200;

/** V8 frees unused transfer buffers when its young generation is full, so a small one frees them sooner. */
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
