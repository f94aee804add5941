/** An error with an S3 error code and message. */
export class S3Error extends Error {
  readonly code: string;
  readonly status: number;
  readonly advice: string;
  /** Additional XML elements of the error response. */
  readonly more: Readonly<Record<string, string | undefined>>;

  /** `message` is S3's standard message for the code, if there is one, followed by `advice`. */
  constructor(status: number, code: string, advice = "", more: Readonly<Record<string, string | undefined>> = {}) {
    super([TEXTS[code]?.replace(/\.$/, "") ?? "", advice].filter((text) => text !== "").join(": "));
    this.status = status;
    this.code = code;
    this.advice = advice;
    this.more = more;
  }

  /** Programs compare S3's messages, so advice gets its own element. A missing feature is named where users see it. */
  get elements(): S3Error["more"] {
    const { code: Code, message, advice, more } = this;
    const standard = Code === "NotImplemented" ? undefined : TEXTS[Code];
    return { Code, Message: standard ?? message, Advice: (standard && advice) || undefined, ...more };
  }
}

export function invalidArgument(why: string): S3Error {
  return new S3Error(400, "InvalidArgument", why);
}

export function notImplemented(what: string): S3Error {
  return new S3Error(501, "NotImplemented", `cask does not support ${what}`);
}

/** S3's standard error messages, which clients match on and people search for. */
const TEXTS: Readonly<Record<string, string>> = {
  AccessControlListNotSupported: "The bucket does not allow ACLs",
  AccessDenied: "Access Denied",
  BadDigest: "The Content-MD5 or checksum value that you specified did not match what the server received.",
  BucketAlreadyOwnedByYou: "Your previous request to create the named bucket succeeded and you already own it.",
  BucketNotEmpty: "The bucket you tried to delete is not empty",
  EntityTooLarge: "Your proposed upload exceeds the maximum allowed size",
  EntityTooSmall: "Your proposed upload is smaller than the minimum allowed size",
  InvalidAccessKeyId: "The AWS Access Key Id you provided does not exist in our records.",
  InvalidBucketAclWithObjectOwnership: "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting",
  InvalidBucketName: "The specified bucket is not valid.",
  InvalidDigest: "The Content-MD5 you specified is not valid.",
  InvalidPart:
    "One or more of the specified parts could not be found.  The part may not have been uploaded, or the specified entity tag may not match the part's entity tag.",
  InvalidPartOrder: "The list of parts was not in ascending order. Parts must be ordered by part number.",
  InvalidRange: "The requested range is not satisfiable",
  InvalidToken: "The provided token is malformed or otherwise invalid.",
  InvalidURI: "Couldn't parse the specified URI.",
  KeyTooLongError: "Your key is too long",
  MalformedXML: "The XML you provided was not well-formed or did not validate against our published schema",
  MetadataTooLarge: "Your metadata headers exceed the maximum allowed metadata size",
  MethodNotAllowed: "The specified method is not allowed against this resource.",
  MissingContentLength: "You must provide the Content-Length HTTP header.",
  NoSuchBucket: "The specified bucket does not exist",
  NoSuchBucketPolicy: "The bucket policy does not exist",
  NoSuchCORSConfiguration: "The CORS configuration does not exist",
  NoSuchKey: "The specified key does not exist.",
  NoSuchLifecycleConfiguration: "The lifecycle configuration does not exist",
  NoSuchPublicAccessBlockConfiguration: "The public access block configuration was not found",
  NoSuchTagSet: "The TagSet does not exist",
  NoSuchUpload:
    "The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed.",
  NoSuchVersion: "The specified version does not exist.",
  NotImplemented: "A header you provided implies functionality that is not implemented",
  ObjectLockConfigurationNotFoundError: "Object Lock configuration does not exist for this bucket",
  OwnershipControlsNotFoundError: "The bucket ownership controls were not found",
  PreconditionFailed: "At least one of the pre-conditions you specified did not hold",
  RequestTimeTooSkewed: "The difference between the request time and the current time is too large.",
  RequestTimeout: "Your socket connection to the server was not read from or written to within the timeout period.",
  ServerSideEncryptionConfigurationNotFoundError: "The server side encryption configuration was not found",
  SignatureDoesNotMatch:
    "The request signature we calculated does not match the signature you provided. Check your key and signing method.",
  XAmzContentSHA256Mismatch: "The provided 'x-amz-content-sha256' header does not match what was computed.",
};
