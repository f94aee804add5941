import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";

/** After this many files, collecting their JavaScript objects costs more than freeing buffers early saves. */
const MANY_FILES_COUNT = 200;

/** V8 frees unused transfer buffers when its young generation is full, so a small one frees them sooner. */
export function keepYoungGenerationSmall(): void {
  setFlagsFromString("--semi-space-growth-factor=1");
}

export function letYoungGenerationGrow(): void {
  setFlagsFromString("--semi-space-growth-factor=2");
}

/**
 * V8 reads its own limit for a semi-space, which is half of the young generation, only at the start. A running process
 * can still stop it from doubling. It shrinks in an idle process, and may then grow again.
 */
export function letYoungGenerationGrowTo(semiSpaceBytes: number): void {
  let isGrowing: boolean | undefined;
  const check = () => {
    const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space");
    const mayDouble = !space || 2 * (space.space_used_size + space.space_available_size) <= semiSpaceBytes;
    if (mayDouble === isGrowing) return;
    isGrowing = mayDouble;
    if (mayDouble) letYoungGenerationGrow();
    else keepYoungGenerationSmall();
  };
  new PerformanceObserver(check).observe({ entryTypes: ["gc"] });
  check();
}

/** Wraps a function that is called for each file. After many calls, the young generation grows as by default. */
export function growingWithFiles(onFile: (bytes: number) => void): (bytes: number) => void {
  let count = 0;
  return (bytes) => {
    if (++count === MANY_FILES_COUNT) letYoungGenerationGrow();
    onFile(bytes);
  };
}
