/**
 * Retention of completed jobs. If the queue's settings ask for it, the completing transaction writes `done/ID` with a
 * TTL: one line of JSON, then the job's value.
 */
import { concatBytes, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { Codec } from '../base/codec.ts'
import { entryOf, type Entry } from '../keys/entry.ts'
import { commitUnconditionally } from '../keys/unconditional-txn.ts'
import type { CallOptions } from '../rpc/index.ts'
import { attemptOf, pushTimeField, type Claim } from './claims.ts'
import {
  expandTimeline,
  retainTimeline,
  timelineOf,
  type JobTimeline,
  type RetainedTimeline,
} from './inspection/timeline.ts'
import { pushedMs } from './key-layout.ts'
import { revisionOf } from './reused-ids.ts'
import type { Session } from './session.ts'

/** A completed job that the queue retains. */
export type DoneJob<T> = JobTimeline & {
  /** The job's id. */
  readonly id: string
  /** The job's value. Undefined if over 256 KiB, which is not retained. Throws `codec-failed` if decoding fails. */
  readonly value: T | undefined
  /** The completion time by the worker's clock, in Unix milliseconds. */
  readonly doneMs: number
  /** The number of attempts that the job took. */
  readonly attempts: number
  /** When the job was pushed. Absent if unknown: see `Job.pushedMs`. */
  readonly pushedMs?: number
}

/**
 * Larger values of completed jobs are not retained: they share a size-limited request with the application's writes.
 */
const MAX_RETAINED_BYTES = 262_144
const LINE_END = 0x0a

export function doneRecordOf(claim: Claim, nowMs: number): Uint8Array {
  const { bytes } = claim.job
  const isKept = bytes.length <= MAX_RETAINED_BYTES
  // Servers index the record by its first field.
  const fields = { doneMs: Math.round(nowMs), attempts: attemptOf(claim), ...pushTimeField(claim) }
  const timeline = claim.steps && retainTimeline(timelineOf(claim.steps, 'done'))
  const line = JSON.stringify({
    ...fields,
    parent: claim.about?.value.parent,
    ...timeline,
    ...(!isKept && { cut: true }),
  })
  return concatBytes([utf8(`${line}\n`), ...(isKept ? [bytes] : [])])
}

/** Resolves with undefined while a later job with the same id is unfinished. */
export async function doneJob<T>(
  { client, records: { done, jobs, later } }: Pick<Session, 'client' | 'records'>,
  codec: Codec<T>,
  id: string,
  options?: CallOptions,
): Promise<DoneJob<T> | undefined> {
  const reads = [done.op.get(id), revisionOf(jobs, id), revisionOf(later, id)] as const
  const [entry, readyAt, delayedAt] = await commitUnconditionally(client, reads, options).then(
    ({ results }) => results,
    async (error: unknown) => {
      // A role may cover only `done/`.
      if (!(error instanceof SkeinError && error.code === 'permission-denied')) throw error
      return [await done.get(id, options), 0, 0] as const
    },
  )
  return entry === undefined || readyAt + delayedAt > 0 ? undefined : readDone(codec, entry, { withSteps: true })
}

/** Parses a `done/` record. Returns undefined if the key holds unrelated data. */
export function readDone<T>(
  codec: Codec<T>,
  entry: Entry<Uint8Array>,
  { withSteps = false }: { readonly withSteps?: boolean } = {},
): DoneJob<T> | undefined {
  const { bytes } = entry
  const end = bytes.indexOf(LINE_END)
  const about = end < 0 ? undefined : readLine(text(bytes.subarray(0, end)))
  if (about === undefined) return undefined
  const decoded = entryOf(codec, 0, { ...entry, key: entry.keyBytes, value: bytes.subarray(end + 1) })
  const atMs = about.pushedMs ?? pushedMs(entry.key)
  return {
    id: entry.key,
    get value() {
      return about.cut === true ? undefined : decoded.value
    },
    doneMs: about.doneMs,
    attempts: about.attempts,
    ...(atMs !== undefined && { pushedMs: Math.floor(atMs) }),
    ...(about.parent !== undefined && { parent: about.parent }),
    ...(withSteps && expandTimeline(about)),
  }
}

type Line = RetainedTimeline &
  Pick<DoneJob<never>, 'doneMs' | 'attempts' | 'pushedMs' | 'parent'> & { readonly cut?: boolean }

function readLine(line: string): Line | undefined {
  try {
    const parsed = JSON.parse(line) as Partial<Line> | null
    return typeof parsed?.doneMs === 'number' && typeof parsed.attempts === 'number' ? (parsed as Line) : undefined
  } catch {
    return undefined
  }
}
