/** Ends the delay of a job, or of the follow-up that waits behind it. */
import { locateJob, placeIn } from '../../../protocol/wire/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { observe, withDueTime } from '../inspection/observe-job.ts'
import { waitingIn } from '../inspection/packed-listing.ts'
import { hasCode, type Session } from '../session.ts'
import { followUpOf } from '../state/job-state.ts'
import { extractDelayed } from '../state/segments.ts'
import type { JobTransition } from '../state/transition.ts'
import { promote } from '../state/unclaimed.ts'
import { commitPlanned, planMove, readFirst, type Plan } from './read-first.ts'

type PromoteHost = Pick<Session, 'client' | 'records' | 'time'>

/** Resolves with false if nothing with this id is delayed. */
export async function promoteJob(
  host: PromoteHost & Pick<Session, 'transactions'>,
  id: string,
  options?: CallOptions,
): Promise<boolean> {
  const plan = async (limits: CallOptions | undefined): Promise<Plan<boolean> | undefined> => {
    const promotion = await readPromotion(host, id, limits)
    return promotion.writes.length === 0
      ? undefined
      : planMove({ type: 'promote', records: host.records, id }, promotion)
  }
  return (await commitPlanned(host, id, plan, options)) !== undefined
}

/** `promoteJob` as a transaction operation. */
export function promoteOperation(host: PromoteHost, id: string): Operation<boolean> {
  const change = { type: 'promote', records: host.records, id } as const
  return readFirst(change, async (options, siblings) =>
    planMove(change, await readPromotion(host, id, options), siblings),
  )
}

async function readPromotion(host: PromoteHost, id: string, options: CallOptions | undefined): Promise<JobTransition> {
  const { client, records, time } = host
  await extractIfPacked(host, id, options)
  const [job] = (await commitUnconditionally(client, [observe(host, id, 'promotion')], options)).results
  if (followUpOf(job.state) !== undefined) await time.synced(options)
  return promote(records, await withDueTime(host, job, options), time.clusterMs())
}

/** Gives a job of a delayed segment its own keys. Its state stays the same, so no harm is done if no promotion follows. */
async function extractIfPacked({ client, records }: PromoteHost, id: string, options?: CallOptions): Promise<void> {
  const name = locateJob(id)?.segment
  if (name === undefined) return
  try {
    const job = waitingIn(await records.segments.get(name, options), undefined).find((one) => one.id === id)
    if (placeIn(job?.record).atMs !== undefined)
      await commitUnconditionally(client, [extractDelayed(records, id)], options)
  } catch (error) {
    // Servers write no delayed segments while a user's role covers only a part of the queue.
    if (!hasCode(error, 'permission-denied')) throw error
  }
}
