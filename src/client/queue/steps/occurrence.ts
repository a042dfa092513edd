/** Dates the event that a check has found, so that a run behind a backlog gets its outcomes in the order of an idle one. */
import { EMPTY } from '../../../platform/base/index.ts'
import { RANGE_DEFAULTS } from '../../../protocol/etcd/index.ts'
import type { Interval } from '../../bytes.ts'
import { runInPast } from '../../keys/transact/past-run.ts'
import type { Proposal } from '../../keys/transact/store.ts'
import type { TransactionFunction } from '../../keys/transact/types.ts'
import { expected, type Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { lacksAction, packedOperation } from '../packed.ts'
import { hasCode, type Session } from '../session.ts'
import { nowMsOf, type Execution } from './execution.ts'
import type { Occurrence } from './run.ts'

/** The servers date a revision up to about a second after it. In doubt, an event was in time. */
const DATING_ERROR_MS = 2_000

type FoundKey = { readonly key: Uint8Array; readonly revision: number }
type QueryWait = {
  readonly check: TransactionFunction<unknown>
  readonly keys: Interval
  readonly waitRevision: number
}

/** Its revision is that of the newest key read, and its time the last of the run's deadlines that it has surely missed. */
export async function occurrenceOf(
  execution: Execution,
  check: TransactionFunction<unknown>,
  { compares, newestQueried = 0 }: Proposal<unknown>,
): Promise<Occurrence> {
  const { attempt, journal, name, record, others } = execution
  const found = compares.flatMap(({ compare: { key, rangeEnd, operand } }) =>
    rangeEnd.length === 0 && operand?.type === 'mod' && operand.revision > 0 ? { key, revision: operand.revision } : [],
  )
  const query = compares.find(({ compare }) => compare.index !== undefined || compare.count !== undefined)?.compare
  const revision = Math.max(newestQueried, ...found.map((key) => key.revision)) || Number.MAX_SAFE_INTEGER
  if (found.length === 0 && query === undefined) return { atMs: 0, revision }

  const deadlines = [record, ...others().map((other) => journal.get(other))].flatMap((one) => one?.deadlineMs ?? [])
  const missedBy = (atMs: number): readonly number[] => deadlines.filter((ms) => ms + DATING_ERROR_MS < atMs)
  const waitRevision = journal.revisionOf(name)
  const passed = missedBy(nowMsOf(execution))
  if (waitRevision === undefined || passed.length === 0) return { atMs: 0, revision }
  if (query !== undefined) {
    const wait = { check, keys: { key: query.key, rangeEnd: query.rangeEnd }, waitRevision }
    return { atMs: await journal.retrying(async () => lastUnmetDeadline(execution, wait, passed)), revision }
  }
  const [waitMs = 0, eventMs = 0] = await journal.retrying(async () => readTimes(attempt.session, waitRevision, found))
  // An undo or a restore creates the event again, but also rewrites the wait.
  const missed = missedBy(eventMs).filter((ms) => !missedBy(waitMs).includes(ms))
  return { atMs: Math.max(0, ...missed), revision }
}

/** No key's creation dates a count, or a record that a change has moved into a query. So the check runs on the past. */
async function lastUnmetDeadline(
  { attempt, runBody }: Execution,
  { check, keys, waitRevision }: QueryWait,
  deadlines: readonly number[],
): Promise<number> {
  const host = attempt.session.transactions
  for (const deadlineMs of [...new Set(deadlines)].toSorted((a, b) => b - a)) {
    const revision = (await host.store.revisionAt?.(deadlineMs + DATING_ERROR_MS, keys)) ?? 0
    // The wait began after this deadline, or an undo or a restore has rewritten it.
    if (revision < waitRevision) break
    const outcome = await runInPast(host, async (tx) => runBody(() => check(tx)), revision)
    if (outcome?.type !== 'returned') break
    if ((outcome.result ?? undefined) === undefined) return deadlineMs
  }
  return 0
}

/** The times of a revision, and of the first key's creation: a later write may have nothing to do with the event. */
async function readTimes(
  { client, records }: Session,
  revision: number,
  keys: readonly FoundKey[],
): Promise<readonly number[]> {
  const creationOf = ({ key }: FoundKey): Operation<number> => ({
    space: records.space,
    request: { type: 'range', range: { ...RANGE_DEFAULTS, key, keysOnly: true } },
    read: (response) => expected(response, 'range').range.kvs[0]?.createRevision ?? 0,
  })
  const created = Math.min(...(await commitUnconditionally(client, keys.map(creationOf))).results)
  if (created <= revision) return []
  const query = { list: 0, after: EMPTY, limit: 0, revisions: [revision, created] }
  try {
    const [{ page }] = (await commitUnconditionally(client, [packedOperation(records, 'times', { query })])).results
    return page?.timesMs ?? []
  } catch (error) {
    if (!lacksAction(error) && !hasCode(error, 'permission-denied')) throw error
    return []
  }
}
