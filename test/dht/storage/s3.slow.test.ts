import { s3BackendConformance } from "../../conformance/s3-backend.ts";
import { VERSITYGW } from "../../support/s3/s3-server.ts";

s3BackendConformance(VERSITYGW);
