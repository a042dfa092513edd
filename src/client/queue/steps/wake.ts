/** Makes a suspended run ready, so that it checks its waits again. Unlike a promotion, this ends no timer. */
import { merged } from '../../keys/coalescing.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { CLAIMED, type CallOptions } from '../../rpc/index.ts'
import { observe } from '../inspection/observe-job.ts'
import { recordsOf } from '../key-layout.ts'
import { commitPlanned, planMove, readFirst, type Plan } from '../producer/read-first.ts'
import type { Session } from '../session.ts'
import { missing, type JobTransition } from '../state/transition.ts'
import { wake, type Lingering } from '../state/wake.ts'
import type { RunMetadata } from './metadata.ts'

type WakeHost = Pick<Session, 'client' | 'records'>
type CommittingHost = WakeHost & Pick<Session, 'transactions'>

/** A range read visits all siblings, which would make a map quadratic. One of these is nearly always unfinished. */
const NEIGHBOURS = [-1, 1, 8, 64, 512] as const

export function wakeOperation(host: WakeHost, id: string): Operation<boolean> {
  const change = { type: 'wake', records: host.records, id } as const
  return readFirst(change, async (options, siblings) => planMove(change, await readWake(host, id, options), siblings))
}

export async function wakeJob(host: CommittingHost, id: string, lingering?: Lingering): Promise<void> {
  const plan = async (): Promise<Plan<boolean>> =>
    planMove({ type: 'wake', records: host.records, id }, await readWake(host, id, undefined, lingering))
  await commitPlanned(host, id, plan, CLAIMED)
}

/** Call it after a child of `host`'s queue has ended. Each looks after its own commit, so the last sees no sibling. */
export async function wakeParent(
  { client, records, transactions }: CommittingHost,
  childId: string,
  parent: NonNullable<RunMetadata['parent']>,
): Promise<void> {
  const prefix = childId.slice(0, childId.lastIndexOf(':') + 1)
  const index = Number(childId.slice(prefix.length))
  const neighbours = NEIGHBOURS.map((offset) => missing(records.about, `${prefix}${index + offset}`))
  const siblings = client
    .txn()
    .if(...neighbours)
    .do(records.about.op.list({ prefix, limit: 1, keysOnly: true }))
  const { result } = await merged(client).read(siblings.nested())
  if (result.succeeded && result.results[0].entries.length === 0)
    await wakeJob({ client, transactions, records: recordsOf(client, parent.queue) }, parent.id)
}

async function readWake(
  host: WakeHost,
  id: string,
  options: CallOptions | undefined,
  lingering?: Lingering,
): Promise<JobTransition> {
  const [job] = (await commitUnconditionally(host.client, [observe(host, id, 'promotion')], options)).results
  return wake(host.records, job, lingering)
}
