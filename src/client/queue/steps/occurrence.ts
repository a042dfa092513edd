/** Dates the event that a check has found, so that a run behind a backlog gets its outcomes in the order of an idle one. */
import { EMPTY } from '../../../platform/base/index.ts'
import { RANGE_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { expected, type Comparison, type Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { lacksAction, packedOperation } from '../packed.ts'
import { hasCode, type Session } from '../session.ts'
import { nowMsOf, type Execution } from './execution.ts'
import type { Occurrence } from './run.ts'

/** The servers date a revision up to about a second after it. In doubt, an event was in time. */
const DATING_ERROR_MS = 2_000

type FoundKey = { readonly key: Uint8Array; readonly revision: number }

/** Its revision is that of the newest key read, and its time the last of the run's deadlines that it has surely missed. */
export async function occurrenceOf(execution: Execution, reads: readonly Comparison[]): Promise<Occurrence> {
  const { attempt, journal, name, record, others } = execution
  const found = reads.flatMap(({ compare: { key, rangeEnd, operand } }) =>
    rangeEnd.length === 0 && operand?.type === 'mod' && operand.revision > 0 ? { key, revision: operand.revision } : [],
  )
  if (found.length === 0) return { atMs: 0, revision: Number.MAX_SAFE_INTEGER }
  const revision = Math.max(...found.map((key) => key.revision))

  const deadlines = [record, ...others().map((other) => journal.get(other))].flatMap((one) => one?.deadlineMs ?? [])
  const missedBy = (atMs: number): readonly number[] => deadlines.filter((ms) => ms + DATING_ERROR_MS < atMs)
  const waitRevision = journal.revisionOf(name)
  if (waitRevision === undefined || missedBy(nowMsOf(execution)).length === 0) return { atMs: 0, revision }
  const [waitMs = 0, eventMs = 0] = await journal.retrying(async () => readTimes(attempt.session, waitRevision, found))
  // An undo or a restore creates the event again, but also rewrites the wait.
  const missed = missedBy(eventMs).filter((ms) => !missedBy(waitMs).includes(ms))
  return { atMs: Math.max(0, ...missed), revision }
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
