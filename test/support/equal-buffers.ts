import { expect } from "@jest/globals";

// jest takes seconds to compare a megabyte. It still decides about buffers that differ.
expect.addEqualityTesters([(a, b) => (Buffer.isBuffer(a) && Buffer.isBuffer(b) && a.equals(b)) || undefined]);
