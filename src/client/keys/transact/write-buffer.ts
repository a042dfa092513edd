/**
 * The operations of one run. A transaction may change a key only once, so puts and deletes are reduced to their net effect,
 * which the run's reads see. Other operations are opaque: the server decides what they write.
 */
import { compareBytes, EMPTY, excerpt, invariant, latin1, refuse, text } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { keyAfter, type Interval } from '../../base/bytes.ts'
import { keepingTtl, type ExpiringPut } from '../expiring-puts.ts'
import { contains, footprintOf, spanOf, WriteSet } from '../footprint.ts'
import { deletion } from '../messages.ts'
import type { Operation } from '../transaction.ts'
import { withUnreadResult } from '../unread-results.ts'

/** A deletion has no `put`. With `keepsTtl`, the put's lease applies only if the key is new. */
export type KeyWrite = { readonly key: Uint8Array; readonly put: ExpiringPut | undefined; readonly keepsTtl: boolean }

/** What a run's writes have made of a range. */
export type Overlay = { readonly puts: readonly ExpiringPut[]; readonly hides: (name: string) => boolean }

export class WriteBuffer {
  /** By key in Latin-1. They are newer than the range deletions. */
  readonly keys: Map<string, KeyWrite> = new Map()
  /** The keys of the jobs that the commit reads and changes, on which it can conflict too. */
  readonly jobKeys: string[] = []
  /** In the order of the calls, which is that of pushed jobs. A string stands for an entry of `keys`. */
  readonly #order = new Set<string | Operation<unknown>>()
  readonly #deletedRanges: Interval[] = []
  readonly #plain = new WriteSet()
  readonly #opaque = new WriteSet()

  /** Returns the key in Latin-1, if the operation is a put. One that names no TTL keeps that of a key in `keptTtls`. */
  add(operation: Operation<unknown>, keptTtls: ReadonlySet<string>): string | undefined {
    const { request } = operation
    const footprint = footprintOf([request])
    const write = keyWriteOf(operation)
    const isPlain = write !== undefined || request.type === 'deleteRange'
    // A nested transaction's compares would not see the earlier write.
    if ((isPlain ? this.#opaque : this.#plain).conflictsWith(footprint)) refuseOpaque()
    ;(isPlain ? this.#plain : this.#opaque).add(footprint)
    if (operation.guards !== undefined) this.jobKeys.push(...footprint.writes.map(({ key }) => key))
    if (write !== undefined) this.#writeKey(operation.removesTtl ? write : withKeptTtl(write, keptTtls))
    else if (request.type === 'deleteRange') this.#deleteRange(request.deleteRange)
    else this.#order.add(operation)
    return write?.put && latin1(write.key)
  }

  /** Changes the put of a key. */
  amend(name: string, change: (put: ExpiringPut) => ExpiringPut): void {
    const write = this.keys.get(name)
    if (write?.put !== undefined) this.keys.set(name, { ...write, put: change(write.put) })
  }

  /** The run's own write of this key, if any. */
  get(key: Uint8Array): KeyWrite | undefined {
    const name = latin1(key)
    if (this.#opaque.overlaps({ key: name, end: '' })) refuseOpaque()
    return this.keys.get(name) ?? (this.hasDeleted(key) ? { key, put: undefined, keepsTtl: false } : undefined)
  }

  hasDeleted(key: Uint8Array): boolean {
    const name = latin1(key)
    const write = this.keys.get(name)
    return write === undefined
      ? this.#deletedRanges.some((range) => contains(spanOf(range), name))
      : write.put === undefined
  }

  /** Later writes do not change the result. */
  overlay(interval: Interval): Overlay {
    const span = spanOf(interval)
    if (this.#opaque.overlaps(span)) refuseOpaque()
    const names: string[] = []
    const puts: ExpiringPut[] = []
    this.keys.forEach(({ put }, name) => {
      if (!contains(span, name)) return
      names.push(name)
      if (put !== undefined) puts.push(put)
    })
    const deleted = this.#deletedRanges.map(spanOf)
    // Built at first use: a query before an insert finds nothing.
    let written: ReadonlySet<string> | undefined
    return {
      puts,
      hides: (name) => (written ??= new Set(names)).has(name) || deleted.some((range) => contains(range, name)),
    }
  }

  /** The keys in a range that the run has put or deleted. Undefined if it has deleted ranges, whose keys are unknown. */
  keysIn(interval: Interval): readonly KeyWrite[] | undefined {
    const span = spanOf(interval)
    if (this.#opaque.overlaps(span)) refuseOpaque()
    if (this.#deletedRanges.length > 0 && this.changes(interval)) return undefined
    return [...this.keys].flatMap(([name, write]) => (contains(span, name) ? write : []))
  }

  changes(interval: Interval): boolean {
    return this.#plain.overlaps(spanOf(interval))
  }

  operations(space: string): readonly Operation<unknown>[] {
    invariant(this.#order.size >= this.keys.size, 'buffered-write-has-a-place')
    const operationOf = (request: RequestOp): Operation<unknown> => ({ space, request, read: () => undefined })
    return [
      ...this.#deletedRanges.flatMap((range) => this.#aroundPuts(range)).map(operationOf),
      ...Array.from(this.#order, (item) =>
        typeof item === 'string' ? operationOf(requestOf(this.keys.get(item) as KeyWrite)) : withUnreadResult(item),
      ),
    ]
  }

  #writeKey(write: KeyWrite): void {
    const name = latin1(write.key)
    const earlier = this.get(write.key)
    this.keys.set(name, earlier === undefined ? write : combine(earlier, write))
    this.#order.add(name)
  }

  #deleteRange(range: Interval): void {
    const span = spanOf(range)
    for (const name of this.keys.keys()) {
      if (!contains(span, name)) continue
      this.keys.delete(name)
      this.#order.delete(name)
    }
    this.#deletedRanges.push(range)
  }

  /** Deletes a range except for the keys that were put afterwards. */
  #aroundPuts(range: Interval): readonly RequestOp[] {
    const kept = this.overlay(range)
      .puts.map(({ key }) => key)
      .toSorted(compareBytes)
    const ends = [...kept, range.rangeEnd]
    return [range.key, ...kept.map(keyAfter)].flatMap((start, i) => {
      const end = ends[i] as Uint8Array
      const isUnbounded = i === kept.length && latin1(end) === '\0'
      return isUnbounded || compareBytes(start, end) < 0 ? [deletion(start, end)] : []
    })
  }
}

function keyWriteOf({ request, prepare, putKeepingTtl }: Operation<unknown>): KeyWrite | undefined {
  if (prepare !== undefined) return undefined
  if (request.type === 'deleteRange' && request.deleteRange.rangeEnd.length === 0)
    return { key: request.deleteRange.key, put: undefined, keepsTtl: false }
  const put = request.type === 'put' ? request.put : putKeepingTtl
  if (put === undefined || put.ignoreValue) return undefined
  // The value may be the application's own buffer, and the next transaction may start from it.
  const copy = { ...put, value: new Uint8Array(put.value), prevKv: false }
  return { key: put.key, put: copy, keepsTtl: putKeepingTtl !== undefined }
}

/** The commit compares the key's read, so the key exists, and `ignoreLease` needs no condition of its own. */
function withKeptTtl(write: KeyWrite, keptTtls: ReadonlySet<string>): KeyWrite {
  const { key, put, keepsTtl } = write
  if (keptTtls.size === 0 || put === undefined || keepsTtl) return write
  const namesTtl = put.lease !== 0n || put.ttlSeconds !== undefined
  return namesTtl || !keptTtls.has(latin1(key)) ? write : { ...write, put: { ...put, ignoreLease: true } }
}

/** A put that keeps the key's lease keeps that of the earlier write. */
function combine(earlier: KeyWrite, later: KeyWrite): KeyWrite {
  const { put, keepsTtl } = later
  if (put === undefined || !(keepsTtl || put.ignoreLease)) return later
  if (earlier.put !== undefined) {
    // The later put's symbols describe its value, such as what a table's migrations start from.
    const [{ ttlSeconds: _, ...own }, { lease, ignoreLease, ttlSeconds }] = [put, earlier.put]
    return { ...earlier, put: { ...own, lease, ignoreLease, ...(ttlSeconds !== undefined && { ttlSeconds }) } }
  }
  if (put.ignoreLease)
    refuse('invalid-request', `ignoreLease needs the key ${excerpt(text(put.key))}, which the function has deleted`)
  return { ...later, keepsTtl: false }
}

function requestOf({ key, put, keepsTtl }: KeyWrite): RequestOp {
  if (put === undefined) return deletion(key, EMPTY)
  return keepsTtl ? { type: 'txn', txn: keepingTtl(put) } : { type: 'put', put }
}

function refuseOpaque(): never {
  return refuse(
    'invalid-request',
    'the function uses a key both directly and in a nested transaction or queue operation, whose effect is unknown until the commit',
    'Read the key with tx.get, decide in the function, and write it with op.put or op.delete.',
  )
}
