/** The context and function types shared by all S3 operations. */
import type { Result } from '../../platform/base/index.ts'
import type { Blobs } from '../../storage/blobs/index.ts'
import type { Clock, Random } from '../../platform/world/index.ts'
import type { Reply } from './answer.ts'
import type { Ask } from './ask.ts'
import type { Digests } from './digests.ts'
import type { Problem } from './problem.ts'
import type { Content } from './upload.ts'
import type { KeptBuckets } from './versions/kept-buckets.ts'
import type { NameLines } from './versions/lines.ts'
import type { KnownRules } from './rules/known-rules.ts'
import type { Store } from './store.ts'

export type Context = {
  readonly clock: Pick<Clock, 'wallMs' | 'monotonicMs'>
  readonly random: Pick<Random, 'bytes'>
  readonly digests: Digests
  readonly store: Store
  readonly blobs: Blobs
  readonly kept: KeptBuckets
  readonly lines: NameLines
  readonly rules: KnownRules
  /** The length of a day for lifecycle rules. Tests shorten it. */
  readonly dayMs: number
  /** The page size of metadata scans. Tests lower it to exercise pagination. */
  readonly pageRecords?: number | undefined
  /** Succeeds once the cluster feature level supports object versioning. */
  readonly needVersions: (untilMs: number, done: (known: Result<void, Problem>) => void) => void
}

/** An operation that needs no body. */
export type Operation = (context: Context, ask: Ask, reply: Reply) => void
export type BodyOperation = (context: Context, ask: Ask, content: Content, reply: Reply) => void
