/**
 * Applies write batches from offline clients. They have no replica or actor id, so this replica assigns the dots.
 *
 * A client numbers its batches and has one in flight. Its last batch is recorded in a CRDT entry, in the same log entry
 * as the writes.
 *
 * Guarantees: (1) a batch takes effect once, however often and to whichever replica it is sent; (2) a write overwrites
 * only what its client had observed; (3) after `behind`, no earlier request with this batch can take effect, so the
 * client may send it elsewhere.
 */
import type { Failure, MemberId, Result } from '../../platform/base/index.ts'
import { concatBytes, err, failure, latin1, ok } from '../../platform/base/index.ts'
import type { Change, DeviceRecord, DeviceResult, Dot } from '../../protocol/wire/index.ts'
import { DEVICE_RECORD } from '../../protocol/wire/index.ts'
import type { ReadYourWrites } from './read-your-writes.ts'
import type { WriteAcks } from './write-acks.ts'
import type { OfflineBatchResult, OfflineBatch, OfflineClients } from './offline-client-types.ts'
import type { Draft, Operation } from './draft.ts'
import { OFFLINE_CLIENT_TYPE } from './entry-keys.ts'
import type { Freshness } from './bounded-staleness.ts'
import type { CrdtState } from './state.ts'
import { includes } from './version-vector.ts'
import type { Writes } from './writes.ts'

const YEAR_MS = 366 * 86_400_000
/**
 * Limit on offline clients whose old attempts are fenced off. Beyond it, a new incarnation token fences all earlier
 * requests.
 */
const MAX_FENCED_CLIENTS = 100_000

type Dependencies = {
  readonly freshness: Pick<Freshness, 'within'>
  readonly arrivals: Pick<ReadYourWrites, 'wait'>
  readonly confirmations: Pick<WriteAcks, 'wait'>
}

export function createOfflineClients(
  state: CrdtState,
  writes: Pick<Writes, 'add'>,
  { freshness, arrivals, confirmations }: Dependencies,
): OfflineClients {
  const { world, peers } = state.environment
  const newIncarnationToken = (): bigint => new DataView(world.random.bytes(8).buffer).getBigUint64(0) | 1n
  let door = newIncarnationToken()
  /**
   * Fencing: each offline client's last attempt that was reported as not applied. Attempts up to it are never applied.
   */
  const fenced = new Map<string, number>()

  const fence = (clientId: string, attempt: number): void => {
    if (fenced.size >= MAX_FENCED_CLIENTS) {
      fenced.clear()
      door = newIncarnationToken()
    }
    fenced.set(clientId, Math.max(attempt, fenced.get(clientId) ?? 0))
  }
  const isUnfenced = (batch: OfflineBatch): boolean =>
    batch.door === door && batch.attempt > (fenced.get(latin1(batch.device)) ?? 0)

  /**
   * Applies an offline client's write batch unless it is a duplicate, out of order or fenced, and reports the outcome.
   */
  const applyOnce = (
    batch: OfflineBatch,
    isWhole: boolean,
    done: (response: Result<OfflineBatchResult>) => void,
  ): void => {
    let response: OfflineBatchResult = { type: 'copied' }
    let record: Dot | undefined
    writes.add({
      sizeBytes: batch.operations.reduce((sum, { operation }) => sum + sizeOf(operation), batch.device.length + 256),
      make(draft) {
        const lastBatch = recordIn(draft, batch.device)
        response = classifyBatch(lastBatch, batch)
        record = lastBatch?.dot
        if (response.type !== 'behind') return []
        const isNext = !isStatusQuery(batch) && batch.number === (lastBatch?.number ?? 0) + 1
        const missing = batch.operations.flatMap(({ seen }) => seen.filter((dot) => !includes(draft.vector, dot)))
        if (!isNext || missing.length > 0 || !isUnfenced(batch)) {
          fence(latin1(batch.device), batch.attempt)
          response = { ...response, isWhole, lacking: missing }
          return []
        }
        const applied = applyBatch(state, draft, batch)
        response = { type: 'taken', results: resultsOf(applied.record), isAlone: true }
        record = applied.changes.at(-1)?.dot
        return applied.changes
      },
      done(result) {
        if (!result.ok) return done(result)
        return response.type === 'taken' ? confirm(response, record, done) : done(ok(response))
      },
    })
  }
  /**
   * The offline client discards a batch once acknowledged, so wait for a second replica. One that has the client's
   * record has all its batches.
   */
  const confirm = (
    response: Extract<OfflineBatchResult, { readonly type: 'taken' }>,
    record: Dot | undefined,
    done: (response: Result<OfflineBatchResult>) => void,
  ): void =>
    confirmations.wait(2, (copies) => done(ok({ ...response, isAlone: copies < 2 && peers().length > 0 })), record)

  return {
    get door() {
      return door
    },
    push(batch, deadlineMs, done) {
      const seen = batch.operations.flatMap((operation) => operation.seen)
      const catchUpAndApply = (): void =>
        freshness.within(0, (laggingPeers) =>
          laggingPeers.length === 0 ? applyOnce(batch, true, done) : done(err(uncertainOutcome(laggingPeers))),
        )
      // This replica, or a deleted one, may have applied the client's write batch and lost it with its disk.
      if (batch.door !== door) return catchUpAndApply()
      return arrivals.wait(seen, deadlineMs, () =>
        applyOnce(batch, false, (response) => {
          if (!response.ok || response.value.type !== 'behind') return done(response)
          // A peer may have applied the write batch: catch up first, so that the client learns whether it can safely
          // start over.
          return freshness.within(0, (laggingPeers) =>
            laggingPeers.length === 0 ? applyOnce(batch, true, done) : done(response),
          )
        }),
      )
    },
  }
}

function uncertainOutcome(laggingPeers: readonly MemberId[]): Failure {
  return failure(
    'stale',
    `${laggingPeers.length} other replicas are unreachable, and one of them may have taken these writes`,
  )
}

const sizeOf = (operation: Operation): number =>
  128 + operation.cell.length + (operation.type === 'put' ? operation.bytes.length : 0)

export function clientRecordKey(clientId: Uint8Array): Uint8Array {
  return concatBytes([new Uint8Array([OFFLINE_CLIENT_TYPE]), clientId])
}

function recordIn(draft: Draft, clientId: Uint8Array): (DeviceRecord & { readonly dot: Dot }) | undefined {
  const [last] = draft
    .valuesOf(clientRecordKey(clientId))
    .map(({ dot, bytes }) => ({ dot, record: DEVICE_RECORD.decode(bytes) }))
    .flatMap(({ dot, record }) => (record.ok ? [{ ...record.value, dot }] : []))
    .sort((a, b) => b.number - a.number)
  return last
}

/**
 * An empty batch only asks whether the client's last batch is still known. It writes nothing, because many clients may
 * poll for as long as a replica is down.
 */
const isStatusQuery = ({ operations }: OfflineBatch): boolean => operations.length === 0

/** Classifies a batch as applied, not applied or a duplicate client id, from the client's stored record. */
function classifyBatch(lastBatch: DeviceRecord | undefined, batch: OfflineBatch): OfflineBatchResult {
  const { person, number, digest } = batch
  if (lastBatch === undefined) return { type: 'behind', known: 0, isWhole: false, lacking: [] }
  if (lastBatch.person !== person || lastBatch.number > number) return { type: 'copied' }
  if (lastBatch.number < number) return { type: 'behind', known: lastBatch.number, isWhole: false, lacking: [] }
  return isStatusQuery(batch) || latin1(lastBatch.digest) === latin1(digest)
    ? { type: 'taken', results: resultsOf(lastBatch), isAlone: true }
    : { type: 'copied' }
}

function resultsOf({ run, results }: DeviceRecord): readonly { readonly name?: Dot; readonly refusal?: string }[] {
  return results.map(({ number, refusal }) => ({
    ...(number > 0 && { name: { run, number } }),
    ...(refusal !== '' && { refusal }),
  }))
}

/** Applies the permitted operations of an offline client's batch, and records it as that client's last batch. */
function applyBatch(
  state: CrdtState,
  draft: Draft,
  { device, person, number, digest, operations }: OfflineBatch,
): { readonly changes: readonly Change[]; readonly record: DeviceRecord } {
  const { run } = state
  const nowMs = state.nowMs()
  const changes: Change[] = []
  const results: DeviceResult[] = []
  for (const { operation, seen, own, refusal: refusedBefore } of operations) {
    const ownSeen = own.flatMap((index) => {
      const before = results[index]?.number ?? 0
      return before > 0 ? [{ run, number: before }] : []
    })
    const withContext = { ...operation, seen: [...seen, ...ownSeen] }
    const refusal = refusedBefore ?? draft.refusal(run, [withContext], nowMs)?.message
    const change = refusal === undefined ? draft.write(run, withContext, nowMs) : undefined
    if (change !== undefined) changes.push(change)
    results.push({ number: change?.dot.number ?? 0, refusal: refusal ?? '' })
  }
  const record = { person, number, digest, run, results }
  const bytes = DEVICE_RECORD.encode(record)
  const recordChange = draft.write(
    run,
    { type: 'put', cell: clientRecordKey(device), timeMs: 0, bytes, ttlMs: YEAR_MS },
    nowMs,
  )
  return { changes: recordChange === undefined ? changes : [...changes, recordChange], record }
}
