/**
 * Aborts multipart uploads that are abandoned or whose bucket is being deleted, and removes old records of completed
 * ones.
 */
import type { Done } from '../../../platform/base/index.ts'
import { fromLatin1, latin1, ok } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import type { Task, Tasks } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Problem } from '../problem.ts'
import { RULES } from '../rules/keys.ts'
import { abortDaysOf, storedRules } from '../rules/rules.ts'
import type { UploadRecord } from './records.ts'
import { ALL_UPLOADS, decodeUpload, idIn, partsPrefix, uploadPrefix } from './records.ts'
import { partsIn } from './reading.ts'
import { freeing } from '../writing.ts'
import type { Store } from '../store.ts'
import { behind, deleting, deletingUnder, notSinceUnder, range, unchanged, under } from '../../metadata/index.ts'

const PAGE = 100
const PATIENCE_MS = 15_000
const LOOK_MS = 3_600_000
const DAY_MS = 86_400_000
/**
 * Incomplete uploads expire after a week unless a lifecycle rule allows longer. Completed ones are kept a day, for
 * retries.
 */
const LASTS_MS = { open: 7 * DAY_MS, finished: DAY_MS } as const

type UploadFilter = {
  readonly prefix: string
  readonly isOver: (upload: UploadRecord, key: Uint8Array) => boolean
  readonly untilMs: () => number
}

/** Removes the multipart uploads under a key prefix that match `isOver`. */
export function endUploads(
  store: Store,
  which: UploadFilter,
  done: Done<void, Problem>,
  from: string = which.prefix,
): void {
  const { prefix, untilMs } = which
  store.read([range(fromLatin1(from), fromLatin1(behind(prefix)), PAGE)], untilMs(), (answers) => {
    if (!answers.ok) return done(answers)
    const kvs = answers.value[0]?.kvs ?? []
    return endEach(store, which, kvs, (ended) => {
      const last = kvs.at(-1)
      if (!ended.ok || last === undefined || kvs.length < PAGE) return done(ended)
      return endUploads(store, which, done, `${latin1(last.key)}\0`)
    })
  })
}

function endEach(
  store: Store,
  which: UploadFilter,
  [first, ...others]: readonly KeyValue[],
  done: Done<void, Problem>,
): void {
  if (first === undefined) return done(ok())
  const upload = decodeUpload(first.value)
  if (upload.ok && !which.isOver(upload.value, first.key)) return endEach(store, which, others, done)
  const parts = partsPrefix(idIn(first.key))
  return store.read([under(parts)], which.untilMs(), (answers) => {
    const seen = answers.ok ? partsIn(answers.value[0]) : answers
    if (!seen.ok) return done(seen)
    const request = {
      compare: [unchanged(first.key, first.modRevision), notSinceUnder(parts, seen.value.partsRevision)],
      success: [
        deleting(first.key),
        deletingUnder(parts),
        ...freeing(seen.value.parts.flatMap(({ content }) => content)),
      ],
      failure: [],
    }
    // If the upload changed concurrently, the compare fails and a later pass reconsiders it.
    return store.commit(request, { untilMs: which.untilMs(), frees: true }, (ended) =>
      ended.ok ? endEach(store, which, others, done) : done(ended),
    )
  })
}

/** Periodically removes expired multipart uploads while this server leads the object metadata space. */
export function endOldUploads({ clock }: Pick<World, 'clock'>, tasks: Tasks, store: Store, leads: () => boolean): Task {
  const untilMs = (): number => clock.monotonicMs() + PATIENCE_MS
  const step = (ended: Done<void, Problem>): void =>
    store.read([under(RULES)], untilMs(), (answers) => {
      if (!answers.ok) return ended(answers)
      const spared = (answers.value[0]?.kvs ?? []).flatMap(sparedPrefixes)
      const isOver = ({ createdMs, etag }: UploadRecord, key: Uint8Array): boolean => {
        const ageMs = clock.wallMs() - createdMs
        if (etag !== '') return ageMs > LASTS_MS.finished
        return ageMs > LASTS_MS.open && !spared.some((prefix) => latin1(key).startsWith(prefix))
      }
      return endUploads(store, { prefix: ALL_UPLOADS, isOver, untilMs }, ended)
    })
  return tasks.begin({ name: 'end-old-uploads', everyMs: LOOK_MS, step: (ended) => (leads() ? step(ended) : ended()) })
}

/** The key prefixes of the uploads that a bucket's rules abort later than the default would. */
function sparedPrefixes({ key, value }: KeyValue): readonly string[] {
  const longer = storedRules(value).filter((rule) => (abortDaysOf(rule) ?? 0) * DAY_MS > LASTS_MS.open)
  return longer.map(({ prefix }) => uploadPrefix(latin1(key).slice(RULES.length)) + prefix)
}
