/**
 * Decides which operations may share a transaction. All of a transaction's compares, nested ones included, are decided
 * before its first write, and it may change a key only once. So it equals running its operations one after the other
 * only if none reads or writes a key that an earlier one writes.
 */
import { latin1 } from '../../platform/base/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'

/** A key or a range as in etcd, in Latin-1. `end` is empty for one key, and `\0` if there is no upper bound. */
export type KeySpan = { readonly key: string; readonly end: string }

export type KeyOrRange = { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array }

export const spanOf = ({ key, rangeEnd }: KeyOrRange): KeySpan => ({
  key: latin1(key),
  end: rangeEnd === undefined ? '' : latin1(rangeEnd),
})

/** What operations may read and write, in either branch, and their size. */
export type Footprint = { readonly reads: KeySpan[]; readonly writes: KeySpan[]; operations: number; sizeBytes: number }

export function footprintOf(requests: readonly RequestOp[]): Footprint {
  const footprint: Footprint = { reads: [], writes: [], operations: 0, sizeBytes: 0 }
  for (const request of requests) collect(request, footprint)
  return footprint
}

function collect(request: RequestOp, footprint: Footprint): void {
  const add = (spans: KeySpan[], keys: KeyOrRange): void => {
    spans.push(spanOf(keys))
    footprint.sizeBytes += keys.key.length
  }
  footprint.operations++
  switch (request.type) {
    case 'range':
      return add(footprint.reads, request.range)
    case 'put':
      footprint.sizeBytes += request.put.value.length
      return add(footprint.writes, request.put)
    case 'deleteRange':
      return add(footprint.writes, request.deleteRange)
    case 'txn':
      for (const compare of request.txn.compare) add(footprint.reads, compare)
      for (const nested of [...request.txn.success, ...request.txn.failure]) collect(nested, footprint)
      return
    case 'enqueue':
      for (const part of [...request.enqueue.jobs, ...(request.enqueue.records?.table ?? [])])
        footprint.sizeBytes += part.length
      return
    // The server chooses the keys of queue operations when it runs them, after the earlier writes.
    case 'take':
    case 'packed':
    case 'none':
      return
    default:
      return request satisfies never
  }
}

/** The writes of the operations that are already in a transaction. */
export class WriteSet {
  readonly #keys = new Set<string>()
  readonly #ranges: KeySpan[] = []

  add({ writes }: Footprint): void {
    for (const span of writes) {
      if (span.end === '') this.#keys.add(span.key)
      else this.#ranges.push(span)
    }
  }

  /** Whether an operation must wait for a later transaction. */
  conflictsWith({ reads, writes }: Footprint): boolean {
    return reads.some((span) => this.overlaps(span)) || writes.some((span) => this.overlaps(span))
  }

  overlaps(span: KeySpan): boolean {
    if (this.#ranges.some((range) => contains(range, span.key) || contains(span, range.key))) return true
    if (span.end === '') return this.#keys.has(span.key)
    for (const key of this.#keys) if (contains(span, key)) return true
    return false
  }
}

export function contains({ key: start, end }: KeySpan, key: string): boolean {
  return end === '' ? key === start : key >= start && (end === '\0' || key < end)
}
