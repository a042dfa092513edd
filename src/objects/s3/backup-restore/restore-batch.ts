/**
 * Restores many small objects at once, forty to a transaction, with their content in one pack or inline. It handles what
 * is common: an object that is missing, kept, or replaces a small one without versions. It declines every other, and
 * every transaction that meets a conflict, and the caller then restores those objects singly (`restore-object.ts`).
 */
import { equalBytes, err, ok, type AnyFailure, type Done } from '../../../platform/base/index.ts'
import type { Compare, KeyValue, RangeRequest, RangeResponse, RequestOp } from '../../../protocol/etcd/index.ts'
import { BATCH_OUTCOME, type BatchResult, type RestoreBatch } from '../../../protocol/wire/index.ts'
import type { ObjectHead } from '../../metadata/index.ts'
import {
  bucketRange,
  encodeObjectHead,
  exists,
  headKey,
  listKey,
  markerKey,
  MIN_PACKED_BYTES,
  NO_VERSION,
  parseVersioning,
  pinKey,
  range,
  restoringBucketRange,
  unchanged,
} from '../../metadata/index.ts'
import type { ObjectQuota } from '../context.ts'
import { rulesKey } from '../lifecycle/keys.ts'
import { expiryOf, storedRules, type LifecycleRule } from '../lifecycle/rules.ts'
import { inBatches, mapConcurrently } from '../packs/batches.ts'
import { deadlineOf, writePack, type PackContext } from '../packs/write-pack.ts'
import { putCurrentOps } from '../versioning/version-ops.ts'
import { PIN_EXPIRED } from './pins.ts'
import { expirationOf } from './restored-expiration.ts'

/** Each takes up to three of a transaction's 128 reads or compares. */
const OBJECTS_PER_TXN = 40
const MAX_TXN_BYTES = 1_048_576
/** An upper bound on a head, with its 8 KiB of headers, and the four copies of its key in a transaction. */
const MAX_RECORD_BYTES = 16_384
const CONCURRENT_TXNS = 4

export type BatchContext = PackContext & {
  readonly quota: Pick<ObjectQuota, 'maxInlineBytes' | 'wantsPacks'>
  readonly dayMs: number
}

export type SmallObject = {
  readonly bucket: string
  readonly key: string
  readonly head: ObjectHead
  readonly content: Uint8Array
}

type TargetBucket = {
  /** Holds while the bucket stays as it was read: open or under restore, and versioned or not. */
  readonly isUnchanged: Compare
  readonly isVersioned: boolean
  readonly rules: readonly LifecycleRule[]
}

/** An object to write, with the head to store, at position `at` of the batch. */
type Write = SmallObject & { readonly at: number; readonly into: TargetBucket; readonly headRevision: number }

type RunningBatch = RestoreBatch & {
  readonly context: BatchContext
  readonly objects: readonly SmallObject[]
  readonly results: BatchResult[]
}

const DECLINED: BatchResult = { outcome: BATCH_OUTCOME.declined, expiresMs: 0, ruleId: '' }
const KEPT: BatchResult = { ...DECLINED, outcome: BATCH_OUTCOME.kept }

export function restoreBatch(
  context: BatchContext,
  request: RestoreBatch,
  objects: readonly SmallObject[],
  done: Done<readonly BatchResult[], AnyFailure>,
): void {
  const batch: RunningBatch = { ...request, context, objects, results: objects.map(() => DECLINED) }
  context.store.read([range(pinKey(request.hold))], deadlineOf(context), (pin) => {
    if (!pin.ok) return done(pin)
    const pinRevision = pin.value[0]?.kvs[0]?.createRevision
    if (pinRevision === undefined) return done(err(PIN_EXPIRED))
    return readBuckets(batch, (buckets) => {
      if (!buckets.ok) return done(buckets)
      return planWrites(batch, buckets.value, pinRevision, (writes) => {
        if (!writes.ok) return done(writes)
        return storeAll(batch, writes.value, (stored) => done(stored.ok ? ok(batch.results) : stored))
      })
    })
  })
}

/** Reads three ranges for each item, which see one revision. */
function readEach<T>(
  context: BatchContext,
  items: readonly T[],
  rangesOf: (item: T) => readonly [RangeRequest, RangeRequest, RangeRequest],
  done: Done<readonly (readonly RangeResponse[])[], AnyFailure>,
): void {
  mapConcurrently<readonly T[], readonly RangeResponse[]>(
    inBatches(items, OBJECTS_PER_TXN),
    CONCURRENT_TXNS,
    (some, read) => context.store.read(some.flatMap(rangesOf), deadlineOf(context), read),
    (responses) => done(responses.ok ? ok(inBatches(responses.value.flat(), 3)) : responses),
  )
}

function readBuckets(
  { context, objects }: RunningBatch,
  done: Done<ReadonlyMap<string, TargetBucket>, AnyFailure>,
): void {
  const names = Array.from(new Set(objects.map(({ bucket }) => bucket)))
  const rangesOf = (name: string) => [restoringBucketRange(name), bucketRange(name), range(rulesKey(name))] as const
  readEach(context, names, rangesOf, (read) => {
    if (!read.ok) return done(read)
    const buckets = new Map<string, TargetBucket>()
    for (const [at, [restoring, open, rules]] of read.value.entries()) {
      const found = restoring?.kvs.length === 0 ? open : restoring
      const record = found?.kvs.at(-1)
      const stored = rules?.kvs[0]
      if (record === undefined) continue
      buckets.set(names[at] as string, {
        isUnchanged: unchanged(record.key, record.modRevision),
        isVersioned: parseVersioning(found) !== undefined,
        rules: stored === undefined ? [] : storedRules(stored.value),
      })
    }
    return done(ok(buckets))
  })
}

function planWrites(
  batch: RunningBatch,
  buckets: ReadonlyMap<string, TargetBucket>,
  pinRevision: number,
  done: Done<readonly Write[], AnyFailure>,
): void {
  const { context, objects, replaces, results } = batch
  const rangesOf = ({ bucket, key }: SmallObject) =>
    [
      range(headKey(bucket, key)),
      range(markerKey(bucket, key)),
      { ...range(listKey(bucket, key)), keysOnly: true },
    ] as const
  readEach(context, objects, rangesOf, (read) => {
    if (!read.ok) return done(read)
    const writes: Write[] = []
    for (const [at, object] of objects.entries()) {
      const into = buckets.get(object.bucket)
      const [existing, marker, list] = read.value[at]?.map(({ kvs }): KeyValue | undefined => kvs[0]) ?? []
      if (into === undefined || marker !== undefined) continue
      const head = { ...object.head, ...(into.isVersioned ? { replacedMs: 0 } : NO_VERSION) }
      const write = { ...object, head, at, into, headRevision: existing?.modRevision ?? 0 }
      // An earlier attempt, whose response was lost, has restored it. One older than the pin may have lost its content.
      const isRestored =
        write.headRevision > pinRevision && existing && equalBytes(existing.value, encodeObjectHead(head))
      const mustKeepOrFree = list !== undefined || (existing !== undefined && into.isVersioned)
      if (isRestored === true) results[at] = restored(context, write)
      else if (existing !== undefined && !replaces) results[at] = KEPT
      else if (!mustKeepOrFree && object.content.length <= context.quota.maxInlineBytes) writes.push(write)
    }
    return done(ok(writes))
  })
}

function restored({ clock, dayMs }: BatchContext, { key, head, into }: Write): BatchResult {
  const expiration = expirationOf(expiryOf(into.rules, key, head, dayMs), { nowMs: clock.wallMs(), dayMs })
  return { ...DECLINED, ...expiration, outcome: BATCH_OUTCOME.new }
}

function storeAll(batch: RunningBatch, writes: readonly Write[], done: Done<unknown, AnyFailure>): void {
  const { context, needsPack } = batch
  const packable = writes.filter(({ content }) => content.length >= MIN_PACKED_BYTES)
  const packableBytes = packable.reduce((sum, { content }) => sum + content.length, 0)
  const isPacked = packable.length > 1 && (needsPack || context.quota.wantsPacks(packableBytes))
  if (!isPacked) return commitAll(batch, writes, [], done)
  const contents = packable.map(({ content }) => content)
  return writePack(context, contents, (pack) => {
    if (!pack.ok) return done(pack)
    const pointers = new Map(packable.map((write, at) => [write, pack.value.pointers[at]]))
    const pointing = writes.map((write) => Object.assign({}, write, { content: pointers.get(write) ?? write.content }))
    return commitAll(batch, pointing, [pack.value.isOpen], done)
  })
}

function commitAll(
  batch: RunningBatch,
  writes: readonly Write[],
  conditions: readonly Compare[],
  done: Done<unknown, AnyFailure>,
): void {
  const { context, hold, results } = batch
  const commit = (some: readonly Write[], committed: Done<void, AnyFailure>): void => {
    const buckets = new Set(some.map(({ into }) => into.isUnchanged))
    const compare = [...conditions, exists(pinKey(hold)), ...buckets, ...some.flatMap(objectUnchanged)]
    const request = { compare, success: some.flatMap(writeOps), failure: [] }
    context.store.commit(request, { untilMs: deadlineOf(context) }, (response) => {
      if (!response.ok) return committed(response)
      if (response.value.succeeded) for (const write of some) results[write.at] = restored(context, write)
      return committed(ok())
    })
  }
  mapConcurrently(inTransactions(writes), CONCURRENT_TXNS, commit, done)
}

/** No blob list appears without a change of the head or the delete marker. */
const objectUnchanged = ({ bucket, key, headRevision, into }: Write): readonly Compare[] => [
  unchanged(headKey(bucket, key), headRevision),
  ...(into.isVersioned ? [unchanged(markerKey(bucket, key), 0)] : []),
]

const writeOps = (write: Write): readonly RequestOp[] => putCurrentOps(write, write.head, { bytes: write.content }, [])

function inTransactions(writes: readonly Write[]): readonly (readonly Write[])[] {
  const transactions: Write[][] = []
  let sizeBytes = 0
  for (const write of writes) {
    const open = transactions.at(-1)
    const addedBytes = write.content.length + MAX_RECORD_BYTES
    const fits = open !== undefined && open.length < OBJECTS_PER_TXN && sizeBytes + addedBytes <= MAX_TXN_BYTES
    if (fits) open.push(write)
    else transactions.push([write])
    sizeBytes = (fits ? sizeBytes : 0) + addedBytes
  }
  return transactions
}
