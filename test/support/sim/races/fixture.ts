import { KEY, OTHER_KEY } from "../lagging/bucket.ts";

export interface Upload {
  readonly id: string;
  readonly partEtag: string;
}

/**
 * The names and ids that the requests of one trial refer to. Each trial has its own bucket, and all its other names
 * contain the bucket's, so that outcomes of different trials can be compared.
 */
export class Fixture {
  readonly bucket: string;
  /** The path of the object that both operations change. */
  readonly object: string;
  readonly otherObject: string;
  readonly accessKey: string;
  readonly serviceAccount: string;
  readonly policy: string;
  readonly otherPolicy: string;
  readonly createdMs: number;
  /** The ETag of the object in the starting state. */
  etag = '"none"';
  /** The id by which S3 knows the latest version in the starting state. */
  latestVersionId = "null";
  /** The id by which the HTTP API knows the object's first version, even if it has ended. */
  firstVersionId = "null";
  upload: Upload | undefined;
  secondUpload: Upload | undefined;
  /** The multipart upload that has made the object. */
  completedUpload: Upload | undefined;

  constructor(bucket: string, createdMs: number) {
    this.bucket = bucket;
    this.object = `/${bucket}/${KEY}`;
    this.otherObject = `/${bucket}/${OTHER_KEY}`;
    this.accessKey = `user-${bucket}`;
    this.serviceAccount = `account-${bucket}`;
    this.policy = `policy-${bucket}`;
    this.otherPolicy = `other-policy-${bucket}`;
    this.createdMs = createdMs;
  }
}
