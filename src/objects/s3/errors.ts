/** S3 error codes and their HTTP statuses. */
import { parseFull, PHRASE, type Failure, type Full, type Result } from '../../platform/base/index.ts'
import { isDataLoss } from '../../storage/blobs/index.ts'

export const STATUS_OF = {
  AccessDenied: 403,
  AuthorizationHeaderMalformed: 400,
  AuthorizationQueryParametersError: 400,
  BadDigest: 400,
  BucketAlreadyOwnedByYou: 409,
  BucketNotEmpty: 409,
  EntityTooLarge: 400,
  EntityTooSmall: 400,
  IncompleteBody: 400,
  InsufficientStorage: 507,
  InternalError: 500,
  InvalidAccessKeyId: 403,
  InvalidArgument: 400,
  InvalidBucketName: 400,
  InvalidDigest: 400,
  InvalidPart: 400,
  InvalidPartNumber: 416,
  InvalidPartOrder: 400,
  InvalidPolicyDocument: 400,
  InvalidRange: 416,
  InvalidRequest: 400,
  KeyTooLongError: 400,
  MalformedPOSTRequest: 400,
  MalformedPolicy: 400,
  MalformedXML: 400,
  MaxPostPreDataLengthExceededError: 400,
  MetadataTooLarge: 400,
  MethodNotAllowed: 405,
  MissingContentLength: 411,
  NoSuchBucket: 404,
  NoSuchBucketPolicy: 404,
  NoSuchKey: 404,
  NoSuchLifecycleConfiguration: 404,
  NoSuchTagSet: 404,
  NoSuchUpload: 404,
  NoSuchVersion: 404,
  NotImplemented: 501,
  ObjectLockConfigurationNotFoundError: 404,
  PreconditionFailed: 412,
  ReplicationConfigurationNotFoundError: 404,
  RequestTimeTooSkewed: 403,
  RequestTimeout: 400,
  ServerSideEncryptionConfigurationNotFoundError: 404,
  ServiceUnavailable: 503,
  SignatureDoesNotMatch: 403,
  SlowDown: 503,
  XAmzContentSHA256Mismatch: 400,
} as const

export type S3Error = {
  readonly code: keyof typeof STATUS_OF
  readonly message: string
  /** Set if the outcome is unknown: the request's write may have been committed, or may still be. */
  readonly mayHaveEffect?: true
  /** The cause of `InsufficientStorage`. */
  readonly full?: Full
  /** Extra response headers. */
  readonly fields?: readonly (readonly [name: string, value: string])[]
}

export function s3Error(code: S3Error['code'], message: string): { readonly ok: false; readonly error: S3Error } {
  return { ok: false, error: { code, message } }
}

const noRoom = (full: Full, message: string): Result<never, S3Error> => ({
  ok: false,
  error: { code: 'InsufficientStorage', message, full },
})

/** Converts the failure of a blob write into an S3 error. */
export function blobWriteError({ code, message, details }: Failure): Result<never, S3Error> {
  if (code === 'quota-exceeded') return noRoom('object-quota', message)
  if (parseFull(details?.['full']) === 'metadata-disk') return noRoom('metadata-disk', message)
  if (code === 'too-many-requests') return s3Error('SlowDown', 'The disks do not keep up: upload less at once.')
  if (code === 'disk-full') return noRoom('disk', `${PHRASE.blobDiskFull}: delete objects, or add a disk.`)
  return s3Error('ServiceUnavailable', 'The content could not be stored on enough disks: try again.')
}

/** Converts the failure of a blob read into an S3 error. */
export function blobReadError(reason: Failure): ReturnType<typeof s3Error> {
  if (isDataLoss(reason)) return s3Error('InternalError', `The content of the object ${PHRASE.objectDamaged}.`)
  return s3Error('ServiceUnavailable', 'No intact replica of the content can be reached: try again.')
}
