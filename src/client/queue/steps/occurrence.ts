/**
 * Dates the event that a check has found, so that a run behind a backlog gets its outcomes in the order of an idle one. The
 * event is the revision from which the check succeeds. The check runs on the past only to find that (STEP-22).
 */
import { EMPTY, equalBytes, latin1 } from '../../../platform/base/index.ts'
import { RANGE_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { runInPast } from '../../keys/transact/past-run.ts'
import type { Proposal } from '../../keys/transact/store.ts'
import type { TransactionFunction } from '../../keys/transact/types.ts'
import { expected, type Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { keyIn, SETTINGS } from '../key-layout.ts'
import { packedOperation } from '../packed.ts'
import { pauserIn } from '../restore-pause.ts'
import { hasCode, type Session } from '../session.ts'
import type { Occurrence } from './event-clock.ts'
import { nowMsOf, type Execution } from './execution.ts'
import { firstSuccess, type PastVerdict } from './first-success.ts'

/** The servers date a revision up to about a second after it. In doubt, an event was in time. */
export const DATING_ERROR_MS = 2_000

type FoundKey = { readonly key: Uint8Array; readonly revision: number }
type PassedDeadline = { readonly deadlineMs: number; readonly startedMs: number; readonly revision: number }

function keysFoundBy({ compares }: Proposal<unknown>): readonly FoundKey[] {
  return compares.flatMap(({ compare: { key, rangeEnd, operand } }) =>
    rangeEnd.length === 0 && operand?.type === 'mod' && operand.revision > 0 ? { key, revision: operand.revision } : [],
  )
}

/** Equal for two runs of a check that have found the same event. */
export const signatureOf = ({ compares }: Proposal<unknown>): string =>
  JSON.stringify(compares.map(({ compare }) => latin1(compare.key)))

/** The key that the event has written, or else the newest or the first that its check has read. */
export function keyOfEvent(proposal: Proposal<unknown>, { revision }: Occurrence): Uint8Array | undefined {
  const found = keysFoundBy(proposal).toSorted((a, b) => b.revision - a.revision)
  return (found.find((one) => one.revision === revision) ?? found[0] ?? proposal.compares[0]?.compare)?.key
}

const newestIn = (proposal: Proposal<unknown>): number =>
  Math.max(proposal.newestQueried ?? 0, ...keysFoundBy(proposal).map(({ revision }) => revision))

/** The occurrence, if it takes no request: the event has come before its wait, or is outside the store. */
export function evidentOccurrence(execution: Execution, proposal: Proposal<unknown>): Occurrence | undefined {
  const { journal, name, clock } = execution
  const revision = newestIn(proposal) || Number.MAX_SAFE_INTEGER
  if (proposal.compares.length === 0) return undated(execution, revision)
  const hasWaited = journal.revisionOf(name) !== undefined
  return hasWaited || clock.isLagging() ? undefined : { atMs: 0, revision, eventMs: 0 }
}

export async function occurrenceOf(
  execution: Execution,
  check: TransactionFunction<unknown>,
  proposal: Proposal<unknown>,
): Promise<Occurrence> {
  const { attempt, journal, runBody } = execution
  const verdictAt = async (revision: number): Promise<PastVerdict> => {
    const outcome = await runInPast(attempt.session.transactions, async (tx) => runBody(() => check(tx)), revision)
    if (outcome?.type !== 'returned') return 'unknown'
    return (outcome.result ?? undefined) === undefined ? 'failed' : 'succeeded'
  }
  return journal.retrying(async () => {
    const newest = newestIn(proposal)
    const floor = floorOf(execution)
    const { created, current } = await readCreation(attempt.session, proposal)
    // Only a range or a missing key can hide a change that is newer than the keys found.
    const isAllFound = keysFoundBy(proposal).length === proposal.compares.length
    const bounds = { floor, created, newest, succeeded: isAllFound ? newest : current }
    const revision = await firstSuccess(bounds, verdictAt)
    if (revision !== undefined) return occurrenceAt(execution, revision)
    return undated(execution, newest === 0 ? Number.MAX_SAFE_INTEGER : Math.min(newest, floor))
  })
}

/** The occurrence of the event that has this revision. */
export async function occurrenceAt(execution: Execution, revision: number): Promise<Occurrence> {
  const { attempt, clock } = execution
  const passed = passedDeadline(execution)
  const times = await readTimes(attempt.session, [revision, passed?.revision ?? floorOf(execution)])
  const eventMs = await eventTimeIn(execution, revision, times)
  const [, writtenMs = 0] = times
  if (eventMs === undefined) return undated(execution, revision)
  if (waitRevisionOf(execution) === undefined && eventMs <= clock.nowMs()) return { atMs: 0, revision, eventMs }
  if (passed !== undefined && eventMs > passed.deadlineMs + DATING_ERROR_MS) {
    // An undo or a restore creates the event again, but also rewrites the wait.
    const isRewritten = writtenMs > Math.max(passed.deadlineMs, passed.startedMs) + DATING_ERROR_MS
    if (isRewritten || (await wasRestoredAt(attempt.session, passed.deadlineMs))) return undated(execution, revision)
  }
  return { atMs: eventMs - DATING_ERROR_MS, revision, eventMs }
}

/** A revision has no time for its first second, and once it is compacted. `times` are its own and that of a step. */
async function eventTimeIn(
  execution: Execution,
  revision: number,
  times: readonly number[],
): Promise<number | undefined> {
  const [eventMs, stepMs] = times
  if (eventMs !== 0) return eventMs
  const nowMs = nowMsOf(execution)
  if (stepMs !== 0 && revision > floorOf(execution) && passedDeadline(execution) === undefined) return nowMs
  const older = await revisionAt(execution.attempt.session, nowMs - DATING_ERROR_MS)
  return older > 0 && revision > older ? nowMs : undefined
}

/** Current data decides (STEP-23). A late worker takes the event for as early as it can be, and any other for new. */
export function undated(execution: Execution, revision: number): Occurrence {
  if (waitRevisionOf(execution) === undefined) return { atMs: 0, revision, eventMs: 0 }
  const isLate = passedDeadline(execution) !== undefined
  return { atMs: 0, revision, eventMs: isLate ? execution.record.startedMs : nowMsOf(execution) }
}

/** An event before this revision has come before the wait, or before the run. */
const floorOf = (execution: Execution): number => waitRevisionOf(execution) ?? execution.journal.beganRevision

function waitRevisionOf({ journal, name }: Execution): number | undefined {
  return journal.get(name)?.isReset === true ? undefined : journal.revisionOf(name)
}

/** The earliest among the stored deadlines of the run's unfinished calls. */
function passedDeadline(execution: Execution): PassedDeadline | undefined {
  const { journal, name, others } = execution
  const stored = [name, ...others()].flatMap((call): PassedDeadline[] => {
    const { deadlineMs = Infinity, startedMs = 0 } = journal.get(call) ?? {}
    return deadlineMs <= nowMsOf(execution) ? [{ deadlineMs, startedMs, revision: journal.revisionOf(call) ?? 0 }] : []
  })
  return stored.toSorted((a, b) => a.deadlineMs - b.deadlineMs)[0]
}

/**
 * The event is not older than all of its keys. Nor than the keys that it consumes: in the past, the check would find those
 * that earlier waits have consumed since.
 */
async function readCreation(
  { client, records }: Session,
  proposal: Proposal<unknown>,
): Promise<{ readonly created: number; readonly current: number }> {
  const found = keysFoundBy(proposal).map(({ key }) => key)
  const deleted = proposal.operations.flatMap(({ request }) => ('deleteRange' in request ? request.deleteRange : []))
  const consumed = found.filter((key) => deleted.some((deletion) => equalBytes(deletion.key, key)))
  const creationOf = (key: Uint8Array): Operation<number> => ({
    space: records.space,
    request: { type: 'range', range: { ...RANGE_DEFAULTS, key, keysOnly: true } },
    read: (response) => expected(response, 'range').range.kvs[0]?.createRevision ?? 0,
  })
  const keys = consumed.length > 0 ? consumed : found
  const reads = keys.length > 0 ? keys : [keyIn(records.about, '')]
  const { results, revision } = await commitUnconditionally(client, reads.map(creationOf))
  return { created: keys.length > 0 ? Math.min(...results) : 0, current: revision }
}

/** Empty if the servers do not tell. */
async function readTimes({ client, records }: Session, revisions: readonly number[]): Promise<readonly number[]> {
  const query = { list: 0, after: EMPTY, limit: 0, revisions }
  try {
    const [{ page }] = (await commitUnconditionally(client, [packedOperation(records, 'times', { query })])).results
    return page?.timesMs ?? []
  } catch (error) {
    if (!hasCode(error, 'permission-denied')) throw error
    return []
  }
}

/**
 * Whether a restore has lost the writes of this time, so that their events could only be sent again. It keeps the earlier
 * history, but pauses the queue in the revision after that.
 */
async function wasRestoredAt(session: Session, timeMs: number): Promise<boolean> {
  const { records, transactions } = session
  const then = await revisionAt(session, timeMs)
  try {
    for (const revision of then === 0 ? [] : [then, then + 1]) {
      const [settings] = (await transactions.store.read([keyIn(records.all, SETTINGS)], revision, undefined)).found
      if (pauserIn(settings?.value) === 'restore') return true
    }
  } catch (error) {
    if (!hasCode(error, 'compacted', 'future-revision', 'permission-denied')) throw error
  }
  return false
}

/** The last revision made by a time, or 0 if the servers do not tell. */
async function revisionAt({ records, transactions }: Session, timeMs: number): Promise<number> {
  try {
    return (await transactions.store.revisionAt?.(timeMs, { key: keyIn(records.about, ''), rangeEnd: EMPTY })) ?? 0
  } catch (error) {
    if (!hasCode(error, 'permission-denied')) throw error
    return 0
  }
}
