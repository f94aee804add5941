import { BufferPool } from "../../src/core/memory/buffer-pool.ts";

BufferPool.erasesReleased = true;
BufferPool.detectsWrites = true;
