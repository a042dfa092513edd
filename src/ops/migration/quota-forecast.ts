/**
 * What a dry run of an import must work out itself. It sends the real transactions with a compare that cannot hold, so
 * the servers decide about sizes, permissions, alarms and feature levels. Only the quota depends on earlier writes.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Operation } from '../../client/index.ts'
import type { Reporter } from './types.ts'

/** The least that a key takes beside its name and value: its index entry, revisions and the engine's headers. */
const STORED_OVERHEAD_BYTES = 64
/** What servers add to each put when they admit a write. */
const ADMISSION_OVERHEAD_BYTES = 256
/** The engine's pages may be half empty. */
const MAX_AMPLIFICATION = 2

/** Adds up what a dry run would have written. */
export class QuotaForecast {
  readonly #freeBytes: number
  #neededBytes = 0

  /** `freeBytes` is what the quota of the space leaves, or Infinity if that is unknown. */
  constructor(freeBytes: number) {
    this.#freeBytes = freeBytes
  }

  /**
   * Calls `rehearse`, and counts the operations if it resolves with true. If they cannot fit, rejects with
   * `quota-exceeded` instead: servers raise the NOSPACE alarm even for a transaction whose compare fails.
   */
  async admit(operations: readonly Operation<unknown>[], rehearse: () => Promise<boolean>): Promise<boolean> {
    if (this.#neededBytes + sizeOfAll(operations, ADMISSION_OVERHEAD_BYTES) >= this.#freeBytes) {
      const message = `the import needs more than the ${Math.max(0, this.#freeBytes)} bytes that the quota leaves`
      const hint = 'Raise --quota-bytes on the servers, or import less.'
      throw new SkeinError({ ...failure('quota-exceeded', message), hint })
    }
    // Counted at once, because rehearsals run concurrently.
    const storedBytes = sizeOfAll(operations, STORED_OVERHEAD_BYTES)
    this.#neededBytes += storedBytes
    let isWritten = false
    try {
      isWritten = await rehearse()
      return isWritten
    } finally {
      if (!isWritten) this.#neededBytes -= storedBytes
    }
  }

  warnIfTight(reporter: Reporter): void {
    if (this.#neededBytes * MAX_AMPLIFICATION < this.#freeBytes) return
    reporter.notice(
      `the import may exceed the quota: it needs at least ${this.#neededBytes} bytes, and ${this.#freeBytes} are free`,
    )
  }
}

function sizeOfAll(operations: readonly Operation<unknown>[], overheadBytes: number): number {
  return operations.reduce((sum, { request }) => sum + sizeOf(request, overheadBytes), 0)
}

function sizeOf(request: Operation<unknown>['request'], overheadBytes: number): number {
  if (request.type === 'put') return overheadBytes + request.put.key.length + request.put.value.length
  return request.type === 'txn'
    ? request.txn.success.reduce((sum, operation) => sum + sizeOf(operation, overheadBytes), 0)
    : 0
}
