/** The context and function types shared by all S3 operations. */
import type { Blobs } from '../../storage/blobs/index.ts'
import type { Clock, Random } from '../../platform/world/index.ts'
import type { Reply } from './response.ts'
import type { S3Request } from './request.ts'
import type { Digests } from './digests.ts'
import type { ReceivedBody } from './request-body.ts'
import type { VersionedBuckets } from './versioning/versioned-buckets.ts'
import type { ObjectLocks } from './versioning/object-locks.ts'
import type { RuleCache } from './lifecycle/rule-cache.ts'
import type { Store } from './store.ts'

/** The quota of the object metadata space, as this server sees it. */
export type ObjectQuota = {
  /** Infinity if there is none. */
  readonly quotaBytes: number
  /** The space's size, or undefined until it is measured. */
  readonly sizeBytes: () => number | undefined
  /** The size up to which a new object is stored inline. It changes, so a request reads it once. */
  readonly inlineBytes: () => number
  /** The same while nothing spills. Only objects up to this size are packed. */
  readonly maxInlineBytes: number
  /** Whether the cluster packs small objects, or would with this much more inline content. */
  readonly wantsPacks: (addedBytes: number) => boolean
}

export type OperationContext = {
  readonly clock: Pick<Clock, 'wallMs' | 'monotonicMs'>
  readonly random: Pick<Random, 'bytes'>
  readonly digests: Digests
  readonly store: Store
  readonly blobs: Blobs
  readonly quota: Pick<ObjectQuota, 'inlineBytes'>
  readonly versionedBuckets: VersionedBuckets
  readonly objectLocks: ObjectLocks
  readonly rules: RuleCache
  /** The length of a day for lifecycle rules. Tests shorten it. */
  readonly dayMs: number
  /** The page size of metadata scans. Tests lower it to exercise pagination. */
  readonly pageRecords?: number | undefined
}

/** The handler of an S3 operation that needs no request body. */
export type Operation = (context: OperationContext, req: S3Request, reply: Reply) => void
export type BodyOperation = (context: OperationContext, req: S3Request, content: ReceivedBody, reply: Reply) => void
