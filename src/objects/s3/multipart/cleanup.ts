/**
 * Aborts multipart uploads that are abandoned or whose bucket is being deleted, and removes old records of completed
 * ones.
 */
import { fromLatin1, latin1, ok, type Done } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import { type Task, type Tasks, FIRST_POLL_MS, type StepDone, type Uptime } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { S3Error } from '../errors.ts'
import { RULES } from '../lifecycle/keys.ts'
import { abortDaysOf, storedRules } from '../lifecycle/rules.ts'
import { ALL_UPLOADS, decodeUpload, idIn, partsPrefix, uploadPrefix, type UploadRecord } from './records.ts'
import { partsIn } from './read-upload.ts'
import { freeBlobsOps } from '../write-unversioned.ts'
import type { Store } from '../store.ts'
import {
  latin1PrefixEnd,
  deleteOp,
  deletePrefixOp,
  prefixNotModifiedSince,
  range,
  unchanged,
  prefixRange,
} from '../../metadata/index.ts'
import { trustedTimeMs } from '../lifecycle/trusted-time.ts'

const PAGE = 100
const TIMEOUT_MS = 15_000
const POLL_MS = 60_000
const SCAN_EVERY_MS = 3_600_000
const DAY_MS = 86_400_000
/**
 * Incomplete uploads expire after a week unless a lifecycle rule allows longer. Records of completed ones are kept a
 * day, to answer retries.
 */
const TTL_MS = { open: 7 * DAY_MS, finished: DAY_MS } as const

type UploadFilter = {
  readonly prefix: string
  readonly isOver: (upload: UploadRecord, key: Uint8Array) => boolean
  readonly untilMs: () => number
}

/** Removes the multipart uploads under a key prefix that the predicate `isOver` selects. */
export function removeUploads(
  store: Store,
  which: UploadFilter,
  done: Done<void, S3Error>,
  from: string = which.prefix,
): void {
  const { prefix, untilMs } = which
  store.read([range(fromLatin1(from), fromLatin1(latin1PrefixEnd(prefix)), PAGE)], untilMs(), (responses) => {
    if (!responses.ok) return done(responses)
    const kvs = responses.value[0]?.kvs ?? []
    return removeEach(store, which, kvs, (ended) => {
      const last = kvs.at(-1)
      if (!ended.ok || last === undefined || kvs.length < PAGE) return done(ended)
      return removeUploads(store, which, done, `${latin1(last.key)}\0`)
    })
  })
}

function removeEach(
  store: Store,
  which: UploadFilter,
  [first, ...others]: readonly KeyValue[],
  done: Done<void, S3Error>,
): void {
  if (first === undefined) return done(ok())
  const upload = decodeUpload(first.value)
  if (upload.ok && !which.isOver(upload.value, first.key)) return removeEach(store, which, others, done)
  const parts = partsPrefix(idIn(first.key))
  return store.read([prefixRange(parts)], which.untilMs(), (responses) => {
    const seen = responses.ok ? partsIn(responses.value[0]) : responses
    if (!seen.ok) return done(seen)
    const request = {
      compare: [unchanged(first.key, first.modRevision), prefixNotModifiedSince(parts, seen.value.partsRevision)],
      success: [
        deleteOp(first.key),
        deletePrefixOp(parts),
        ...freeBlobsOps(seen.value.parts.flatMap(({ content }) => content)),
      ],
      failure: [],
    }
    // If the multipart upload changed concurrently, the transaction does nothing and a later cleanup reconsiders it.
    return store.commit(request, { untilMs: which.untilMs(), frees: true }, (ended) =>
      ended.ok ? removeEach(store, which, others, done) : done(ended),
    )
  })
}

type UploadExpiryContext = {
  readonly tasks: Tasks
  readonly uptime: Uptime
  readonly store: Store
  readonly leads: () => boolean
  /** The length of a day in lifecycle rules, which share the trusted time. */
  readonly dayMs?: number | undefined
}

/** Periodically removes expired multipart uploads while this server leads the object metadata space. */
export function expireUploads({ clock }: Pick<World, 'clock'>, context: UploadExpiryContext): Task {
  const { tasks, uptime, store, leads, dayMs = DAY_MS } = context
  let scannedMs = Number.NEGATIVE_INFINITY
  const untilMs = (): number => clock.monotonicMs() + TIMEOUT_MS
  const scan = (nowMs: number, ended: Done<void, S3Error>): void =>
    store.read([prefixRange(RULES)], untilMs(), (responses) => {
      if (!responses.ok) return ended(responses)
      const spared = (responses.value[0]?.kvs ?? []).flatMap(sparedPrefixes)
      const isFinished = ({ createdMs, etag }: UploadRecord, key: Uint8Array): boolean => {
        const ageMs = nowMs - createdMs
        if (etag !== '') return ageMs > TTL_MS.finished
        return ageMs > TTL_MS.open && !spared.some((prefix) => latin1(key).startsWith(prefix))
      }
      return removeUploads(store, { prefix: ALL_UPLOADS, isOver: isFinished, untilMs }, ended)
    })
  const step = (ended: StepDone): void => {
    const nowMs = trustedTimeMs(uptime, clock.wallMs(), dayMs)
    if (nowMs === undefined || !leads() || Math.abs(nowMs - scannedMs) < SCAN_EVERY_MS) return ended()
    return scan(nowMs, (scanned) => {
      if (scanned.ok) scannedMs = nowMs
      ended(scanned)
    })
  }
  return tasks.begin({ name: 'end-old-uploads', everyMs: POLL_MS, firstDelayMs: FIRST_POLL_MS, step })
}

/** The key prefixes of the multipart uploads that a bucket's lifecycle rules abort later than the default of a week. */
function sparedPrefixes({ key, value }: KeyValue): readonly string[] {
  const longer = storedRules(value).filter((rule) => (abortDaysOf(rule) ?? 0) * DAY_MS > TTL_MS.open)
  return longer.map(({ prefix }) => uploadPrefix(latin1(key).slice(RULES.length)) + prefix)
}
