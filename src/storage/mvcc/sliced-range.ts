/**
 * Reads a range in key order and hands out its response in slices, so that memory does not grow with its size. A unary
 * gRPC response starts with its length, so for that a large range is read twice: to measure it, and to send it.
 *
 * Slices that were sent cannot be taken back, so the read cannot restart after a compaction. It pins its revision
 * instead, and fails only if garbage collection stops waiting for it.
 */
import { err, failure, invariant, ok, type Failure, type Result } from '../../platform/base/index.ts'
import { RangeBody, type RangeRequest } from '../../protocol/etcd/index.ts'
import type { StoreState } from './apply.ts'
import { MAX_RANGE_BYTES } from './limits.ts'
import type { RangeCountCache } from './range-count-cache.ts'
import { openRange, type RangeCursor, type RevisionView } from './range-cursor.ts'
import { revisionCompacted } from './revision-errors.ts'

/** A slice is ready at this size. It can exceed it by what one step reads. */
const SLICE_BYTES = 256 * 1024
/** A response whose size must be known first is collected in one pass up to this size. */
const MAX_ONE_PASS_BYTES = 4 * 1024 * 1024
/** Room for the response header, which the caller adds. */
const HEADER_BYTES = 64

/** Consecutive key-value pairs of a response, each a whole protobuf field. */
export type RangeSlice = {
  readonly parts: readonly Uint8Array[]
  /** The store's revision when the read began, for the response header. */
  readonly revision: number
  /** The size of the whole response without its header, if it was measured. */
  readonly totalBytes: number | undefined
}

/** What follows the slices that were taken: `pairs`, if there are so many that joining them would cost, then `body`. */
export type RangeRest = { readonly pairs?: readonly Uint8Array[]; readonly body: Uint8Array; readonly revision: number }

export interface SlicedRange extends RangeCursor {
  result(): Result<RangeRest>
  /** Removes and returns the next slice, if one is ready. Until then, `step` reads no further. */
  take(): RangeSlice | undefined
  /** Whether the response has outgrown one slice. */
  isLarge(): boolean
  /** Unpins the revision. Must be called, whether or not the read has finished. */
  close(): void
}

type RangeSource = Pick<
  StoreState,
  'reader' | 'deadIntervals' | 'space' | 'revision' | 'compactedRevision' | 'compaction'
>

/** The revisions that open sliced ranges read. */
export type Pins = Map<object, number>

export function hasPinnedVersions({ compactedRevision, compaction }: RangeSource, pins: Pins): boolean {
  // A garbage collection pass that is under way keeps its target.
  if (compaction.target > compaction.finished) return false
  return Array.from(pins.values()).some((main) => main >= compaction.target && main < compactedRevision)
}

export class SlicedRangeCursor implements SlicedRange {
  readonly #store: RangeSource
  readonly #request: RangeRequest
  readonly #counts: RangeCountCache
  readonly #pins: Pins
  #phase: 'collecting' | 'measuring' | 'sending'
  #body = new RangeBody()
  #cursor: RangeCursor | undefined
  #revision = 0
  #totalBytes: number | undefined
  #takenBytes = 0
  #problem: Failure | undefined

  constructor(
    store: RangeSource,
    request: RangeRequest,
    needsSize: boolean,
    shared: { counts: RangeCountCache; pins: Pins },
  ) {
    this.#store = store
    this.#request = request
    this.#counts = shared.counts
    this.#pins = shared.pins
    this.#phase = needsSize ? 'collecting' : 'sending'
  }

  sizeBytes(): number {
    return this.#body.sizeBytes
  }

  isLarge(): boolean {
    return this.#body.skippedBytes > 0 || this.#takenBytes > 0 || this.#totalBytes !== undefined
  }

  step(maxRecords: number): boolean {
    // A slice that is ready goes first, so that none exceeds the 4 MiB that gRPC clients accept by default.
    if (this.#hasSlice()) return false
    const cursor = this.#cursor ?? this.#begin()
    if (cursor === undefined) return true
    const isDone = cursor.step(maxRecords)
    if (this.#phase === 'collecting' && !isDone && this.#body.sizeBytes > MAX_ONE_PASS_BYTES) {
      this.#phase = 'measuring'
      this.#body.measureOnly()
    }
    if (this.#phase !== 'measuring') return isDone
    if (this.#body.skippedBytes > MAX_RANGE_BYTES - HEADER_BYTES) {
      const text = `the range has more than ${MAX_RANGE_BYTES} bytes: set a limit, or read it in pages`
      this.#problem = failure('request-too-large', text, { limit: MAX_RANGE_BYTES })
      return true
    }
    return isDone && this.#measured(cursor)
  }

  take(): RangeSlice | undefined {
    if (!this.#hasSlice()) return undefined
    this.#takenBytes += this.#body.sizeBytes
    return { parts: this.#body.take(), revision: this.#revision, totalBytes: this.#totalBytes }
  }

  result(): Result<RangeRest> {
    if (this.#problem !== undefined) return err(this.#problem)
    invariant(this.#cursor !== undefined, 'range-finished')
    const sizeBytes = this.#takenBytes + this.#body.sizeBytes
    const pairs = this.#body.sizeBytes < SLICE_BYTES ? undefined : this.#body.take()
    const rest = this.#cursor.result()
    if (!rest.ok) return rest
    const totalBytes = (pairs === undefined ? this.#takenBytes : sizeBytes) + rest.value.body.length
    invariant(totalBytes === (this.#totalBytes ?? totalBytes), 'range-as-measured')
    return pairs === undefined ? rest : ok({ ...rest.value, pairs })
  }

  close(): void {
    this.#pins.delete(this)
  }

  #hasSlice(): boolean {
    return this.#phase === 'sending' && this.#body.sizeBytes >= SLICE_BYTES
  }

  /** Chooses the revision only at the first step, so that a read that waits in a queue pins nothing. */
  #begin(): RangeCursor | undefined {
    const { revision, compactedRevision } = this.#store
    this.#revision = revision
    if (this.#main < compactedRevision) {
      this.#problem = revisionCompacted(this.#main, compactedRevision)
      return undefined
    }
    this.#pins.set(this, this.#main)
    return this.#openPass()
  }

  /** Ends the measuring pass and opens the sending pass. Returns true if the read has failed instead. */
  #measured(cursor: RangeCursor): boolean {
    const tail = cursor.result()
    if (!tail.ok) {
      this.#problem = tail.error
      return true
    }
    this.#totalBytes = this.#body.skippedBytes + tail.value.body.length
    this.#phase = 'sending'
    this.#body = new RangeBody()
    this.#openPass()
    return false
  }

  get #main(): number {
    return this.#request.revision > 0 ? this.#request.revision : this.#revision
  }

  #openPass(): RangeCursor {
    const view = new PinnedView(this.#store, this.#revision)
    const request = { ...this.#request, revision: this.#main }
    this.#cursor = openRange(this.#store, view, request, this.#counts, this.#body)
    return this.#cursor
  }
}

/** Shows a pinned read the store as it began: a revision stays readable until garbage collection passes it. */
class PinnedView implements RevisionView {
  readonly revision: number
  readonly #store: RangeSource

  constructor(store: RangeSource, revision: number) {
    this.#store = store
    this.revision = revision
  }

  get compactedRevision(): number {
    return this.#store.compaction.target
  }
}
