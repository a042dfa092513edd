/** Maps operations to their AWS names, for metric labels. */
import { objectAttributes } from './attributes.ts'
import {
  accessControl,
  bucketLocation,
  createBucket,
  deleteBucket,
  headBucket,
  listBuckets,
  objectTagging,
} from './buckets.ts'
import { copyObject } from './copying.ts'
import { deleteObjects } from './deleting-many.ts'
import { listAll } from './listing-answers.ts'
import { deleteObject, getObject, putObject } from './objects.ts'
import type { Route } from './operations.ts'
import { OTHER } from './request-figures.ts'
import { completeUpload } from './uploads/completing.ts'
import { listUploads } from './uploads/listing.ts'
import { copyPart, listParts, uploadPart } from './uploads/parts.ts'
import { abortUpload, createUpload } from './uploads/uploads.ts'
import { listAllVersions } from './versions/listing-answer.ts'

const NAMES: ReadonlyMap<Route['run'], string> = new Map<Route['run'], string>([
  [abortUpload, 'AbortMultipartUpload'],
  [accessControl, 'GetAcl'],
  [bucketLocation, 'GetBucketLocation'],
  [completeUpload, 'CompleteMultipartUpload'],
  [copyObject, 'CopyObject'],
  [copyPart, 'UploadPartCopy'],
  [createBucket, 'CreateBucket'],
  [createUpload, 'CreateMultipartUpload'],
  [deleteBucket, 'DeleteBucket'],
  [deleteObject, 'DeleteObject'],
  [deleteObjects, 'DeleteObjects'],
  [getObject, 'GetObject'],
  [headBucket, 'HeadBucket'],
  [listAll, 'ListObjects'],
  [listAllVersions, 'ListObjectVersions'],
  [listBuckets, 'ListBuckets'],
  [listParts, 'ListParts'],
  [listUploads, 'ListMultipartUploads'],
  [objectAttributes, 'GetObjectAttributes'],
  [objectTagging, 'GetObjectTagging'],
  [putObject, 'PutObject'],
  [uploadPart, 'UploadPart'],
])

/** Bucket configuration calls are rare, and are all labelled `other`. */
export function operationName({ run }: Route, method: string): string {
  return run === getObject && method === 'HEAD' ? 'HeadObject' : (NAMES.get(run) ?? OTHER)
}
