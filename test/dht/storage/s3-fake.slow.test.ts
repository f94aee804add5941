import { s3BackendConformance } from "../../conformance/s3-backend.ts";
import { FAKE_S3 } from "../../support/s3/s3-server.ts";

s3BackendConformance(FAKE_S3);
