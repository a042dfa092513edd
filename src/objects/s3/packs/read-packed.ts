/** Reads the content behind pointers that a scan has found, without the heads that say whether they are pointers. */
import { fromLatin1, latin1, ok, type AnyFailure, type Done, type Failure } from '../../../platform/base/index.ts'
import type { KeyValue, RangeRequest } from '../../../protocol/etcd/index.ts'
import { isDataLoss, SIZES, type Blobs } from '../../../storage/blobs/index.ts'
import type { PackPointer } from '../../metadata/index.ts'
import {
  contentKeys,
  decodeObjectHead,
  headKey,
  INLINE_CONTENT,
  noncurrentNullKey,
  parseVersionKey,
  POINTER_BYTES,
  range,
  versionKey,
} from '../../metadata/index.ts'
import { readAll } from '../object-reader.ts'
import { inBatches, mapConcurrently } from './batches.ts'
import { deadlineOf, type PackContext } from './write-pack.ts'

/** Each takes three of a transaction's 128 operations. */
const ENTRIES_PER_READ = 40
const CONCURRENT_READS = 4
/** Neighbours in a pack are read together, up to this size. */
const MAX_RUN_BYTES = 1_048_576

/** A content key whose value, at its mod revision `revision`, looked like a pointer. */
export type PointerEntry = { readonly key: string; readonly revision: number; readonly pointer: PackPointer }

/** What the value was, by its object's head. `changed`: that head is gone. */
export type ValueKind = 'pointer' | 'content' | 'changed'

function ownerOf({ key }: PointerEntry): { readonly bucket: string; readonly key: string; readonly id?: string } {
  const rest = key.slice(INLINE_CONTENT.length)
  const { name, ...version } = key.startsWith(INLINE_CONTENT) ? { name: rest } : parseVersionKey(rest)
  const slash = name.indexOf('/')
  return { bucket: name.slice(0, slash), key: name.slice(slash + 1), ...version }
}

/** The content key itself, the current head, and the noncurrent head or, for the null version, its id. */
function rangesFor(entry: PointerEntry): readonly RangeRequest[] {
  const { bucket, key, id } = ownerOf(entry)
  const noncurrent = id === undefined ? noncurrentNullKey(bucket, key) : versionKey(bucket, key, id)
  return [{ ...range(fromLatin1(entry.key)), keysOnly: true }, range(headKey(bucket, key)), range(noncurrent)]
}

/** Returns undefined if the head is not that of the entry's version. */
function kindBy(entry: PointerEntry, stored: KeyValue | undefined): ValueKind | undefined {
  const head = stored && decodeObjectHead(stored.value)
  const { bucket, key } = ownerOf(entry)
  if (head?.ok !== true || contentKeys(`${bucket}/${key}`, head.value).value !== entry.key) return undefined
  if (head.value.sizeBytes === entry.pointer.length) return 'pointer'
  return head.value.sizeBytes === POINTER_BYTES ? 'content' : 'changed'
}

function classifyBatch(
  context: PackContext,
  entries: readonly PointerEntry[],
  done: Done<ValueKind[], AnyFailure>,
): void {
  context.store.read(entries.flatMap(rangesFor), deadlineOf(context), (read) => {
    if (!read.ok) return done(read)
    const nullVersions: { readonly at: number; readonly entry: PointerEntry; readonly head: RangeRequest }[] = []
    const kinds = entries.map((entry, at): ValueKind => {
      const [value, current, noncurrent] = read.value.slice(3 * at, 3 * at + 3).map(({ kvs }) => kvs[0])
      if (value?.modRevision !== entry.revision) return 'changed'
      const kind = kindBy(entry, current)
      if (kind !== undefined || noncurrent === undefined) return kind ?? 'changed'
      const { bucket, key, id } = ownerOf(entry)
      if (id !== undefined) return kindBy(entry, noncurrent) ?? 'changed'
      nullVersions.push({ at, entry, head: range(versionKey(bucket, key, latin1(noncurrent.value))) })
      return 'changed'
    })
    if (nullVersions.length === 0) return done(ok(kinds))
    const heads = nullVersions.map(({ head }) => head)
    return context.store.read(heads, deadlineOf(context), (again) => {
      if (!again.ok) return done(again)
      for (const [i, { at, entry }] of nullVersions.entries())
        kinds[at] = kindBy(entry, again.value[i]?.kvs[0]) ?? 'changed'
      return done(ok(kinds))
    })
  })
}

/** Checks each entry against the head of its object. */
export function classifyValues(
  context: PackContext,
  entries: readonly PointerEntry[],
  done: Done<readonly ValueKind[], AnyFailure>,
): void {
  mapConcurrently<readonly PointerEntry[], ValueKind[]>(
    inBatches(entries, ENTRIES_PER_READ),
    CONCURRENT_READS,
    (batch, classified) => classifyBatch(context, batch, classified),
    (kinds) => done(kinds.ok ? ok(kinds.value.flat()) : kinds),
  )
}

type Run = { readonly from: number; to: number; readonly pointers: [PackPointer, ...PackPointer[]] }

/** Joins pointers that are less than a block apart, because a read verifies whole blocks anyway. */
function runsOf(pointers: readonly PackPointer[]): readonly Run[] {
  const sorted = pointers.toSorted((a, b) =>
    a.pack.id === b.pack.id ? a.offset - b.offset : a.pack.id < b.pack.id ? -1 : 1,
  )
  const runs: Run[] = []
  for (const pointer of sorted) {
    const run = runs.at(-1)
    const to = pointer.offset + pointer.length
    const isNear = run?.pointers[0].pack.id === pointer.pack.id && pointer.offset - run.to < SIZES.blockBytes
    if (isNear && to - run.from <= MAX_RUN_BYTES) {
      run.pointers.push(pointer)
      run.to = Math.max(run.to, to)
    } else runs.push({ from: pointer.offset, to, pointers: [pointer] })
  }
  return runs
}

/** Calls back with the content of each pointer, or with why it cannot be read. A damaged block spares the others. */
export function readPacked(
  { blobs }: { readonly blobs: Pick<Blobs, 'read'> },
  pointers: readonly PackPointer[],
  done: (contents: ReadonlyMap<PackPointer, Uint8Array | Failure>) => void,
): void {
  const contents = new Map<PackPointer, Uint8Array | Failure>()
  const readRuns = (runs: readonly Run[], concurrency: number, then: () => void): void =>
    mapConcurrently<Run, void>(runs, concurrency, readRun, then)
  const readRun = ({ from, to, pointers: within }: Run, next: Done<void, AnyFailure>): void =>
    readAll(blobs.read(within[0].pack, from, to), (read) => {
      // The error is that of the last replica, which may lack a pack that another has with one bad block.
      if (!read.ok && isDataLoss(read.error) && within.length > 1) {
        const singles = within.flatMap((pointer) => runsOf([pointer]))
        return readRuns(singles, 1, () => next(ok()))
      }
      for (const pointer of within) {
        const start = pointer.offset - from
        contents.set(pointer, read.ok ? read.value.slice(start, start + pointer.length) : read.error)
      }
      return next(ok())
    })
  readRuns(runsOf(pointers), CONCURRENT_READS, () => done(contents))
}
