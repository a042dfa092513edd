/** Plans the changes that give all packed jobs their own keys in an export, because etcd hands out no packed job. */
import { concatBytes, EMPTY, latin1, utf8, type SpaceId } from '../../../platform/base/index.ts'
import { jsonObjectIn, locateJob, waitingJobsOf, type PackedJob } from '../../../protocol/wire/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import { storedLayout, storedValue } from '../version-encoding.ts'
import { liveVersion } from '../versions.ts'
import type { IndexedQueue } from './indexed-queue.ts'
import { ORDER_BYTES } from './job-priority.ts'
import { kindIn, placeOfSegment } from './kind-index.ts'
import { QueueIndex } from './queue-index.ts'
import { cursorKey, keyOf, settingsKey } from './queue-keys.ts'
import { ownKeysOf } from './segments.ts'
import { storedBatch, storedSegment } from './stored-jobs.ts'

/** Without `put`, it deletes the key. */
export type UnpackingChange = {
  readonly key: Uint8Array
  readonly put?: { readonly value: Uint8Array; readonly createRevision: number; readonly version: number }
}

type ExportedStore = {
  readonly queues: QueueIndex
  readonly revision: number
  readonly live: (key: Uint8Array) => Uint8Array | undefined
}

const PAGE = 256

/** `revision` is the store's newest. A held job becomes free, as if its worker were lost. */
export function* unpackingChanges(reader: EngineReader, space: SpaceId, revision: number): Generator<UnpackingChange> {
  const queues = new QueueIndex(reader, space)
  const store = { queues, revision, live: (key: Uint8Array) => liveVersion(reader, space, key, revision) }
  const indexed: IndexedQueue[] = []
  queues.visitQueues(EMPTY, (queue) => (indexed.push(queue), true))
  // Any other queue, such as one that was just restored by value, keeps its segments.
  for (const queue of indexed) if (queue.seesPacked && queue.packedFrom === undefined) yield* unpackQueue(store, queue)
}

function* unpackQueue(store: ExportedStore, queue: IndexedQueue): Generator<UnpackingChange> {
  const { queues, live } = store
  for (const name of itemsOf(queues, queue, 'held')) {
    const key = keyOf(queue, 'held', name)
    for (const job of storedBatch(live(key))?.jobs ?? []) yield* unpackJob(store, queue, job)
    yield { key }
  }

  const storedCursor = live(cursorKey(queue))
  const cursor = storedCursor && latin1(storedValue(storedCursor))
  let isCursorUsed = false
  for (const name of segmentNames(queues, queue)) {
    const key = keyOf(queue, 'segments', name)
    const stored = live(key)
    const segment = storedSegment(stored)
    if (stored === undefined || segment === undefined) continue
    const [kind, { revision }] = [kindIn(queue, segment), placeOfSegment(queue, stored)]
    const dueMs = kind.type === 'delayed' ? kind.dueMs : undefined
    for (const job of waitingJobsOf(name, segment, cursor)) yield* unpackJob(store, queue, { ...job, revision }, dueMs)
    yield { key }
    isCursorUsed ||= locateJob(cursor ?? '')?.segment === name
  }
  if (isCursorUsed) yield { key: cursorKey(queue) }

  // Workers that see `batched` insist on servers that hand out jobs. A user's choice stays, for the way back.
  const settings = live(settingsKey(queue))
  const { isBatched, batchedBy } = queues.settings(queue)
  if (settings === undefined || !isBatched || batchedBy !== 'servers') return
  const { batched: _batched, autoBatched: _autoBatched, ...chosen } = jsonObjectIn(storedValue(settings)) ?? {}
  const { createRevision, version } = storedLayout(settings)
  yield { key: settingsKey(queue), put: { value: utf8(JSON.stringify(chosen)), createRevision, version: version + 1 } }
}

/** The keys are backdated, so that the job keeps its place. */
function* unpackJob(
  { live, revision }: ExportedStore,
  queue: IndexedQueue,
  job: PackedJob,
  dueMs?: number,
): Generator<UnpackingChange> {
  if (live(keyOf(queue, 'jobs', job.id)) !== undefined) return
  const created = { createRevision: Math.max(1, Math.min(job.revision, revision)), version: 1 }
  for (const { key, value } of ownKeysOf(queue, job, dueMs))
    if (live(key) === undefined) yield { key, put: { ...created, value } }
}

function* segmentNames(queues: QueueIndex, queue: IndexedQueue): Generator<string> {
  for (const item of itemsOf(queues, queue, 'segments')) yield latin1(item, item.length - 1, ORDER_BYTES)
  for (const kind of ['grouped', 'delayed'] as const)
    for (let page = queues.kinds.names(queue, kind, PAGE); page.length > 0;) {
      yield* page
      page = queues.kinds.names(queue, kind, PAGE, page.at(-1))
    }
}

function* itemsOf(queues: QueueIndex, queue: IndexedQueue, list: 'held' | 'segments'): Generator<Uint8Array> {
  for (let from: Uint8Array = EMPTY; ;) {
    const items = queues.page(queue, list, from, PAGE)
    yield* items
    const last = items[PAGE - 1]
    if (last === undefined) return
    from = concatBytes([last, Uint8Array.of(0)])
  }
}
