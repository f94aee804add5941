import { execFileSync } from "node:child_process";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The shares of MinIO's warp. */
export const MIXED_STEPS =
  "get head put get head get delete get head put get head get delete get head put get head get".split(" ");

/** Compiles sdk-client.go in the folder `home`, and returns the path of the program. */
export function buildClient(home: string): string {
  copyFileSync(join(import.meta.dirname, "sdk-client.go"), join(home, "main.go"));
  writeFileSync(join(home, "go.mod"), "module client\ngo 1.27\nrequire github.com/minio/minio-go/v7 v7.4.1\n");
  execFileSync("go", ["build", "-mod=mod", "-buildvcs=false", "-o", "client", "."], { cwd: home });
  return join(home, "client");
}
