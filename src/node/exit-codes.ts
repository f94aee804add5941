/** `refused`: another live node has the same UUID, or uses the same prefix on S3. */
export const EXIT = { stopped: 0, failed: 1, badConfig: 2, refused: 3 } as const;
