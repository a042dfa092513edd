/**
 * Backup and restore of an available space as a stream of records. A backup has each register's latest value and each
 * counter's sum without TTL increments. A value that changed during the backup may be in several records; the last one
 * wins.
 *
 * A record only overwrites what the receiving replica has seen. That replica must therefore have all earlier records
 * and all earlier attempts at this one, or both writes would survive the merge.
 */
import { EMPTY, failure, refuse, SkeinError, utf8, type Failure, type Result } from '../../platform/base/index.ts'
import type { AvailableOperation, AvailableChange as WireChange, Dot } from '../../protocol/wire/index.ts'
import {
  AVAILABLE_PATHS,
  AVAILABLE_READ_RESPONSE,
  AVAILABLE_WATCH_RESPONSE,
  AVAILABLE_WRITE_RESPONSE,
  AVAILABLE_READ,
  AVAILABLE_WRITE,
  MAX_REPLICATION_FACTOR,
  VALUE_TYPE,
  WRITE_ACTION,
} from '../../protocol/wire/index.ts'
import type { AvailableWatches } from './available-watch.ts'
import type { Call } from '../rpc/index.ts'

/** Values per backup record. Restoring a counter takes two operations, and a request allows at most 128. */
const RECORD_CHANGES = 60
const RECORD_BYTES = 524_288
/** The maximum attempts to restore one backup record when its writes keep failing with `outcome-unknown`. */
const MAX_ATTEMPTS = 5

const PROBED_OPERATION = {
  type: VALUE_TYPE.counter,
  name: utf8('skein/restoring'),
  map: EMPTY,
  value: EMPTY,
  amount: 0n,
  ttlMs: 0,
} as const
/** A write that leaves nothing. Delivery is causal, so a replica that acknowledges it has all earlier imports. */
const PROBE: readonly AvailableOperation[] = [
  { ...PROBED_OPERATION, action: WRITE_ACTION.put },
  { ...PROBED_OPERATION, action: WRITE_ACTION.remove },
]

/** Saves and restores all values of an available space. */
export interface AvailableBackup {
  /** Reads the whole space. Rejects if the replica being read is lost; the backup must then be restarted. */
  save(): AsyncIterable<Uint8Array>
  /**
   * Restores one record into an otherwise unused space. Load records in order. Rejects with `outcome-unknown` if some
   * values may have been applied twice: start over in a new space.
   */
  load(record: Uint8Array): Promise<void>
  /**
   * Waits until the connected replicas have a change that was imported through `exchange`, and all before it. Rejects
   * with `quota-exceeded` if the space is full, which an import does not check.
   */
  confirm(imported: Dot): Promise<void>
}

export function createAvailableBackup(call: Call, all: AvailableWatches['all']): AvailableBackup {
  return {
    async *save() {
      let changes: WireChange[] = []
      let sizeBytes = 0
      for await (const change of all()) {
        // A watch reset is harmless while the backup has not read any value yet.
        if (change === undefined && changes.length === 0) continue
        if (change === undefined)
          refuse('connection-lost', 'the connection to the replica being backed up was lost: restart the backup')
        const moreBytes = change.values.reduce((sum, { value }) => sum + value.length, change.element.length)
        if (changes.length === RECORD_CHANGES || (changes.length > 0 && sizeBytes + moreBytes > RECORD_BYTES)) {
          yield AVAILABLE_WATCH_RESPONSE.encode({ changes, token: EMPTY, reset: false })
          changes = []
          sizeBytes = 0
        }
        changes.push(change)
        sizeBytes += moreBytes
      }
      if (changes.length > 0) yield AVAILABLE_WATCH_RESPONSE.encode({ changes, token: EMPTY, reset: false })
    },
    async confirm(imported) {
      const message = AVAILABLE_WRITE.encode({ operations: PROBE, copies: MAX_REPLICATION_FACTOR, own: [imported] })
      const rpc = { path: AVAILABLE_PATHS.write, message, writes: true, decode: AVAILABLE_WRITE_RESPONSE.decode }
      for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++)
        if (((await call(rpc, undefined)).lacking ?? []).length === 0) return
      refuse('timed-out', 'cannot confirm the restore: the restored values did not reach the replica in time')
    },
    async load(record) {
      const { changes } = unwrap(AVAILABLE_WATCH_RESPONSE.decode(record))
      let hadUnknownOutcome = false
      for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
        const isWritten = await write(call, changes)
        hadUnknownOutcome ||= !isWritten
        if (isWritten && (!hadUnknownOutcome || (await isAppliedOnce(call, changes)))) return
      }
      throw new SkeinError(OUTCOME_UNKNOWN)
    },
  }
}

const OUTCOME_UNKNOWN: Failure = {
  ...failure('outcome-unknown', 'connections were lost during the restore, so some values may have been applied twice'),
  hint: 'When all servers are up, restore the backup under another name and compare. Keep this space if clients have written to it.',
}

/** Writes restored values. True once all connected replicas have them, false if the outcome is unknown. */
async function write(call: Call, changes: readonly WireChange[]): Promise<boolean> {
  const message = AVAILABLE_WRITE.encode({ operations: changes.flatMap(operationsOf), copies: MAX_REPLICATION_FACTOR })
  try {
    await call(
      { path: AVAILABLE_PATHS.write, message, writes: true, decode: AVAILABLE_WRITE_RESPONSE.decode },
      undefined,
    )
    return true
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'outcome-unknown') return false
    throw error
  }
}

/**
 * Verifies on a fully caught-up replica that a backup record was applied once. A delayed earlier write of the record
 * only overwrites the same values, because every replica has them by then.
 */
async function isAppliedOnce(call: Call, changes: readonly WireChange[]): Promise<boolean> {
  // Do not verify restored values that have a TTL: they may have expired by now.
  const unexpiring = changes.filter(({ leftMs }) => leftMs === 0)
  const reads = unexpiring.map(async ({ type, name, map, element, removed, sum, endingSum }) => {
    const message = AVAILABLE_READ.encode({ type, name, map, element, after: EMPTY, bounded: true, staleMs: 0 })
    const rpc = { path: AVAILABLE_PATHS.read, message, writes: false, decode: AVAILABLE_READ_RESPONSE.decode }
    const found = await call(rpc, undefined)
    if (type === VALUE_TYPE.counter) return found.sum === (removed ? 0n : sum - endingSum)
    return found.values.length === (removed ? 0 : 1)
  })
  try {
    return (await Promise.all(reads)).every(Boolean)
  } catch (cause) {
    throw new SkeinError(OUTCOME_UNKNOWN, { cause })
  }
}

function unwrap<T>(result: Result<T>): T {
  if (result.ok) return result.value
  throw new SkeinError(result.error)
}

function operationsOf(change: WireChange): readonly AvailableOperation[] {
  const { type, name, map, element, removed, values, sum, endingSum, leftMs } = change
  const remove = { type, name, map, action: WRITE_ACTION.remove, value: element, amount: 0n, ttlMs: 0 }
  const put = { ...remove, action: WRITE_ACTION.put, ttlMs: leftMs }
  if (removed) return [remove]
  if (type === VALUE_TYPE.counter) return [remove, { ...put, amount: sum - endingSum }]
  return [type === VALUE_TYPE.set ? put : { ...put, value: values[0]?.value ?? EMPTY }]
}
