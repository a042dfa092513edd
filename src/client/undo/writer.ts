/** Applies the steps of an undo with compare-and-swap, many to a transaction, and reports each key's outcome. */
import { EMPTY, latin1, type SkeinError } from '../../platform/base/index.ts'
import { PUT_DEFAULTS, type Compare, type RequestOp, type ResponseOp } from '../../protocol/etcd/index.ts'
import { codecs } from '../base/codec.ts'
import { expected, when } from '../keys/transaction.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import type { CallOptions } from '../rpc/index.ts'
import { retryBlocked } from './blocked-steps.ts'
import type { LiveDeletions } from './recreated-keys.ts'
import { rebaseSettings } from './settings-steps.ts'
import { differs, hasCode, hasLease, readOperation } from './snapshots.ts'
import { actionOf, type KeyChange, type UndoStep, type Write } from './step.ts'
import type { UndoneKey } from './types.ts'

/** Each step is a nested transaction, and etcd's limit of 128 operations counts both levels. */
const MAX_TXN_KEYS = 100
const MAX_TXN_BYTES = 1_000_000
/** Of the values that it removes and restores. Their index entries grow with them, and all other writes wait for those. */
const MAX_CHANGED_BYTES = 131_072
const MAX_COMPARED_BYTES = 4_096
const MAX_CACHED_LEASES = 10_000
/** A queue's record of a completed job, which must not come back to stay for ever. */
const RETAINED = /\/(?:done|results)\//
const RETAINED_VALUE = /^\{"(?:doneMs|result|problem)":/

/** The errors with which one step can spoil its transaction. */
const ERRORS_OF_STEP = [
  'request-too-large',
  'invalid-request',
  'permission-denied',
  'lease-not-found',
  'unique-violation',
  'precondition-failed',
] as const

export type WriterHost = {
  readonly client: StoreCalls
  readonly options: CallOptions
  readonly isDryRun: boolean
  readonly deletions: LiveDeletions
  readonly report: (key: UndoneKey) => void
  /** Throws if the space was recreated since the undo began. */
  readonly checkSameSpace: () => void
}

export interface Writer {
  add(step: UndoStep): Promise<void>
  flush(): Promise<void>
  /** Flushes, and retries the steps that a unique index has rejected. */
  finish(): Promise<void>
  /** The number of keys in the transaction that was sent and not answered. */
  inFlight(): number
  /** The revisions that it has written, in order. */
  readonly revisions: ReadonlySet<number>
  /** The last error with which the servers refused a single step. */
  refusal(): SkeinError | undefined
}

/** A step as it is sent. `withoutLease`: its one key had a lease that no longer exists. */
type Sent = { readonly step: Write; readonly changes: readonly KeyChange[]; readonly withoutLease: boolean }

export function createWriter({ client, options, isDryRun, deletions, report, checkSameSpace }: WriterHost): Writer {
  const leases = new Map<bigint, boolean>()
  const revisions = new Set<number>()
  let batch: Write[] = []
  let [batchKeys, batchBytes, batchChangedBytes, inFlight] = [0, 0, 0, 0]
  let refusal: SkeinError | undefined
  const blocked: Write[] = []

  const exists = async (lease: bigint): Promise<boolean> => {
    if (leases.size >= MAX_CACHED_LEASES) leases.clear()
    const isAlive = leases.get(lease) ?? (await client.leaseTimeToLive(lease, options)) !== undefined
    leases.set(lease, isAlive)
    return isAlive
  }

  /** If the old lease is gone, the value returns all the same, and the key keeps the lease that it has, if any. */
  const prepare = async (step: Write): Promise<Sent | undefined> => {
    const [change] = step.changes
    if (change?.old === undefined || !hasLease(change.old) || (await exists(change.old.lease)))
      return { step, changes: step.changes, withoutLease: false }
    const { key, old, now } = change
    if (now === undefined && RETAINED.test(latin1(key)) && RETAINED_VALUE.test(latin1(old.value.subarray(0, 16))))
      return undefined
    const withoutLease = { key, old: { value: old.value, lease: now?.lease ?? 0n }, now }
    return { step, changes: [withoutLease], withoutLease: true }
  }

  /** Returns the steps to send in its place. */
  const reportOutcome = ({ changes, withoutLease }: Sent, response: ResponseOp | undefined): readonly Write[] => {
    const { succeeded, responses } = expected(response, 'txn').txn
    const current = (i: number): KeyChange['now'] => expected(responses[i], 'range').range.kvs[0]
    // An earlier run with the same revisions has already made this step.
    if (!succeeded && changes.every(({ old }, i) => !differs({ old, now: current(i) }))) return []
    const rebased = succeeded || changes.length !== 1 ? undefined : rebaseSettings(changes[0] as KeyChange, current(0))
    if (rebased !== undefined) return rebased
    for (const change of changes) {
      const about = { key: change.key, action: actionOf(change) }
      if (succeeded) report({ ...about, outcome: 'reverted', ...(withoutLease && { withoutLease }) })
      else report({ ...about, outcome: 'conflict' })
    }
    return []
  }

  const send = async (steps: readonly Write[]): Promise<void> => {
    const all: Sent[] = []
    for (const step of await deletions.guard(steps)) {
      const sent = await prepare(step)
      if (sent !== undefined) all.push(sent)
    }
    if (all.length === 0) return
    checkSameSpace()
    inFlight = all.reduce((sum, { changes }) => sum + changes.length, 0)
    const success = all.map((sent) => compareAndSwap(sent, isDryRun))
    const { header, responses } = await client.txn({ compare: [], success, failure: [] }, options)
    inFlight = 0
    if (header !== undefined && hasWritten(responses)) {
      deletions.ignore(header.revision)
      revisions.add(header.revision)
    }
    const rebased = all.flatMap((sent, i) => reportOutcome(sent, responses[i]))
    if (rebased.length > 0) await commit(rebased)
  }

  /** Bisects a transaction that one step may have spoilt, so that all others are applied. */
  const commit = async (steps: readonly Write[], isRetry = false): Promise<void> => {
    try {
      await send(steps)
    } catch (error) {
      if (!hasCode(error, ...ERRORS_OF_STEP) || inFlight === 0) throw error
      inFlight = 0
      if (error.code === 'lease-not-found') leases.clear()
      if (steps.length > 1) {
        await commit(steps.slice(0, steps.length >> 1))
        return commit(steps.slice(steps.length >> 1))
      }
      if (error.code === 'lease-not-found' && !isRetry) return commit(steps, true)
      if (error.code === 'unique-violation') blocked.push(...steps)
      else reject(steps, error)
    }
  }

  const reject = (steps: readonly Write[], error: SkeinError): void => {
    const outcome = error.code === 'unique-violation' ? 'conflict' : 'failed'
    if (outcome === 'failed') refusal = error
    for (const change of steps.flatMap(({ changes }) => changes))
      report({ key: change.key, action: actionOf(change), outcome, reason: error.message })
  }

  const sendTogether = async (steps: readonly Write[]): Promise<SkeinError | undefined> => {
    try {
      await send(steps)
      return undefined
    } catch (error) {
      if (!hasCode(error, ...ERRORS_OF_STEP) || inFlight === 0) throw error
      inFlight = 0
      return error
    }
  }

  const flush = async (): Promise<void> => {
    const steps = batch
    ;[batch, batchKeys, batchBytes, batchChangedBytes] = [[], 0, 0, 0]
    await commit(steps)
  }

  return {
    async add(step) {
      if (step.type === 'skip') {
        const { change, outcome, reason } = step
        return report({ key: change.key, action: actionOf(change), outcome, ...(reason !== undefined && { reason }) })
      }
      const sizeBytes = requestBytesOf(step)
      const changedBytes = changedBytesOf(step)
      const isFull = batchKeys + step.changes.length > MAX_TXN_KEYS || batchBytes + sizeBytes > MAX_TXN_BYTES
      if (isFull || batchChangedBytes + changedBytes > MAX_CHANGED_BYTES) await flush()
      batch.push(step)
      batchKeys += step.changes.length
      batchBytes += sizeBytes
      batchChangedBytes += changedBytes
    },
    flush,
    async finish() {
      await flush()
      await retryBlocked(blocked.splice(0), sendTogether, reject)
    },
    revisions,
    inFlight: () => inFlight,
    refusal: () => refusal,
  }
}

/** Whether a transaction has made a revision. Otherwise its header has that of another client's write. */
const hasWritten = (responses: readonly ResponseOp[]): boolean =>
  responses.some((response) => {
    if (response.type === 'txn') return hasWritten(response.txn.responses)
    return response.type === 'put' || (response.type === 'deleteRange' && response.deleteRange.deleted > 0)
  })

const changedBytesOf = ({ changes }: Write): number =>
  changes.reduce((sum, { old, now }) => sum + (old?.value.length ?? 0) + (now?.value.length ?? 0), 0)

function requestBytesOf({ changes, guards = [] }: Write): number {
  const sizes = [
    ...changes.map(({ key, old }) => 4 * key.length + (old?.value.length ?? 0) + MAX_COMPARED_BYTES),
    ...guards.map(({ key }) => key.length),
  ]
  return sizes.reduce((sum, size) => sum + size, 0)
}

/** A dry run sends the same comparisons, so that it reports the same conflicts. */
function compareAndSwap({ step, changes }: Sent, isDryRun: boolean): RequestOp {
  const compare = [...changes.flatMap(isUnchanged), ...(step.guards ?? [])]
  const writes = changes.filter(differs).map(writeOf)
  const success = isDryRun ? [] : (step.amend?.(writes) ?? writes)
  return { type: 'txn', txn: { compare, success, failure: changes.map(({ key }) => readOperation(key)) } }
}

function isUnchanged({ key, now }: KeyChange): readonly Compare[] {
  const is = when(codecs.bytes, key)
  // The value is compared too, because a space that is recreated meanwhile reuses revisions.
  const isSmall = now !== undefined && now.value.length <= MAX_COMPARED_BYTES
  const conditions = [is.modRevision.equals(now?.modRevision ?? 0), ...(isSmall ? [is.value.equals(now.value)] : [])]
  return conditions.map(({ compare }) => compare)
}

function writeOf({ key, old, now }: KeyChange): RequestOp {
  if (old === undefined) return { type: 'deleteRange', deleteRange: { key, rangeEnd: EMPTY, prevKv: false } }
  // Naming a lease needs permission for all its keys, and keeping it does not.
  const ignoreLease = hasLease(now) && now?.lease === old.lease
  return {
    type: 'put',
    put: { ...PUT_DEFAULTS, key, value: old.value, lease: ignoreLease ? 0n : old.lease, ignoreLease },
  }
}
