/** `addBulk` and flows, which a crash never leaves half added. Each takes one transaction, or is staged (`staging.ts`). */
import { EMPTY, refuse, utf8 } from '../../platform/base/index.ts'
import { addAll, checkAddition, dated, parentError, type Addition } from './add.ts'
import type { JobError } from './errors.ts'
import { nameOfParent } from './flows.ts'
import { afterInterrupted } from './interrupted.ts'
import { loadJob } from './job-store.ts'
import { QueueKeys } from './keys.ts'
import { jobKeyOf } from './record.ts'
import type { BoundQueue, Session } from './session.ts'
import { commitStaged, MAX_CHUNK_JOBS, newBulk, split } from './staging.ts'
import { hasCode, transact } from './transaction.ts'

/** For jobs that are each fenced, which a transaction can do for 96 keys. */
const MAX_FENCED_JOBS = 80
const MAX_UNSTAGED_FLOW = 600

/** `onAdded` gets each job that is stored, even if the call then rejects for another. */
export async function addBulk(
  { session, queue }: BoundQueue,
  given: readonly Addition[],
  onAdded?: (index: number, id: string) => void,
): Promise<string[]> {
  given.forEach(checkAddition)
  const additions = await dated(session, given)
  const results = await afterInterrupted({ session, queue }, additions, async (justAdded) => {
    // Workers may already have run and removed these.
    const isAdded = ({ id, record }: Addition): boolean => id !== undefined && !record.parent && justAdded.has(id)
    const rest = additions.filter((addition) => !isAdded(addition))
    const ofRest = (await addWholeBulk({ session, queue }, rest)).toReversed()
    return additions.map((addition) => (isAdded(addition) ? addition.id : ofRest.pop()) as string | JobError)
  })
  for (const [index, result] of results.entries()) if (typeof result === 'string') onAdded?.(index, result)
  return idsOf(results)
}

async function addWholeBulk(
  { session, queue }: BoundQueue,
  additions: readonly Addition[],
): Promise<readonly (string | JobError)[]> {
  const chunks = split(
    additions.map(({ id, record }) => ({ id, record })),
    MAX_CHUNK_JOBS,
  )
  if (chunks.length <= 1) {
    try {
      return await transact(session, async (tx) => addAll(tx, additions), { maySplit: true })
    } catch (error) {
      if (!hasCode(error, 'request-too-large')) throw error
    }
  }
  await checkParents(session, additions)
  const results = await commitStaged(newBulk({ session, queue }, 'bulks'), chunks)
  if (results.length < additions.length)
    refuse(
      'outcome-unknown',
      'the jobs were added, but their ids are unknown: another client completed this slow addBulk',
    )
  return results
}

/** Resolves with each job's id, or BullMQ's code for the reason why it was left out. */
export async function addFlow(session: Session, given: readonly Addition[]): Promise<readonly (string | number)[]> {
  given.forEach(checkAddition)
  const additions = await dated(session, given)
  const queue = additions[0]?.queue
  if (queue === undefined) return []
  const results = await afterInterrupted({ session, queue }, additions, async () => addWholeFlow(session, additions))
  return results.map((result) => (result instanceof Error ? result.code : result))
}

async function addWholeFlow(session: Session, additions: readonly Addition[]): Promise<readonly (string | JobError)[]> {
  if (additions.length <= MAX_UNSTAGED_FLOW) {
    try {
      return await transact(session, async (tx) => addAll(tx, additions, true), { maySplit: true })
    } catch (error) {
      if (!hasCode(error, 'request-too-large')) throw error
    }
  }
  await checkRights(session, additions)
  const bulk = newBulk({ session, queue: (additions[0] as Addition).queue }, 'flows')
  const jobs = additions.map((job) => ({ ...job, queue: job.queue.name, heldBy: bulk.id }))
  // BullMQ has given each job of a flow its id.
  const releases = jobs.map(({ queue, id }) => ({ queue, id: id as string }))
  const most = jobs.filter(({ isUnique }) => !isUnique).length > MAX_FENCED_JOBS ? MAX_FENCED_JOBS : MAX_CHUNK_JOBS
  const results = await commitStaged(bulk, [...split(jobs, most), ...split(releases, MAX_FENCED_JOBS)])
  if (results.length < jobs.length)
    refuse(
      'outcome-unknown',
      `another client completed this slow flow, or ${bulk.queue.name} was obliterated meanwhile`,
    )
  return results
}

/** A committed flow must not stop at a queue that the user may not write. Servers check both branches of a transaction. */
async function checkRights(session: Session, additions: readonly Addition[]): Promise<void> {
  const names = new Set(additions.flatMap(({ queue, record }) => [queue.name, record.parent?.queueKey ?? queue.name]))
  for (const name of names) {
    const deleteRange = { key: utf8(new QueueKeys(name).own('flows')), rangeEnd: EMPTY, prevKv: true }
    await session.client.txn({ compare: [], success: [], failure: [{ type: 'deleteRange', deleteRange }] })
  }
}

function idsOf(results: readonly (string | JobError)[]): string[] {
  return results.map((result) => {
    if (result instanceof Error) throw result
    return result
  })
}

async function checkParents(session: Session, additions: readonly Addition[]): Promise<void> {
  const parents = new Map(additions.flatMap(({ record: { parent } }) => (parent ? [[jobKeyOf(parent), parent]] : [])))
  for (const parent of parents.values()) {
    const { queue, id } = nameOfParent(parent)
    if ((await transact(session, async (tx) => loadJob(tx, queue, id))) === undefined)
      throw parentError(session, 'noParent', parent)
  }
}
