/**
 * Group commit for all workers on one client. The jobs that complete in a turn, and the takes for the slots that they
 * free, share one transaction, because a log entry costs more than a job. That transaction reads nothing: it is fenced on
 * the jobs' keys as this client knows them. If it fails for any reason, each member continues alone.
 */
import { isTxnRejection } from '../index.ts'
import { inJobOrder, type Body } from './job-store.ts'
import type { BoundQueue, Session, Snapshot } from './session.ts'
import { Takes, type Claimed, type Demand } from './takes.ts'
import { transact, Transaction } from './transaction.ts'

type Member = {
  readonly change?: { readonly known: Snapshot; readonly body: Body<void> }
  readonly demand?: Demand | undefined
}
type GroupOutcome =
  | { readonly type: 'committed'; readonly shares: ReadonlyMap<Demand, Claimed> }
  | { readonly type: 'rejected' }
  | { readonly type: 'unknown'; readonly error: unknown }

/** Each has two compares, a `take` and a read at most, which leaves `Transaction.commitWith` room for its nested lists. */
const MAX_MEMBERS = 32
/** With this many transactions in flight, members wait until one completes or their group is full. */
const MAX_IN_FLIGHT = 2

class GroupCommit {
  readonly #session: Session
  readonly #waiting: { readonly member: Member; readonly resolve: (outcome: GroupOutcome) => void }[] = []
  #inFlight = 0
  #isScheduled = false

  constructor(session: Session) {
    this.#session = session
  }

  join(member: Member): Promise<GroupOutcome> {
    return new Promise((resolve) => {
      this.#waiting.push({ member, resolve })
      void this.#flushAfterTurn()
    })
  }

  async #flushAfterTurn(): Promise<void> {
    if (this.#isScheduled) return
    this.#isScheduled = true
    await this.#session.endOfTurn()
    this.#isScheduled = false
    const waiting = this.#waiting
    while (waiting.length >= MAX_MEMBERS || (waiting.length > 0 && this.#inFlight < MAX_IN_FLIGHT))
      void this.#commitNext()
  }

  async #commitNext(): Promise<void> {
    const group = this.#waiting.splice(0, MAX_MEMBERS)
    this.#inFlight++
    const outcome = await commitGroup(
      this.#session,
      group.map(({ member }) => member),
    )
    this.#inFlight--
    for (const { resolve } of group) resolve(outcome)
    if (this.#waiting.length > 0) await this.#flushAfterTurn()
  }
}

const createGroupCommit = (session: Session): GroupCommit => new GroupCommit(session)

/** Never rejects. */
async function commitGroup(session: Session, members: readonly Member[]): Promise<GroupOutcome> {
  const changes = members.flatMap(({ change }) => change ?? [])
  const demands = members.flatMap(({ demand }) => demand ?? [])
  const tx = new Transaction(session, true, undefined)
  try {
    for (const { known, body } of changes) {
      for (const [key, stored] of known) tx.assume(key, stored)
      await body(tx)
    }
  } catch {
    // The member that has thrown gets its error when it runs alone.
    return { type: 'rejected' }
  }
  const takes = new Takes(session, demands)
  try {
    // Only a change is worth waiting out an outage: a late take could claim jobs for a worker that has closed.
    const done = await tx.commitWith(changes.length > 0 ? session.client : session.givenClient, takes.operations)
    if (done === undefined) return { type: 'rejected' }
    return { type: 'committed', shares: takes.read(done.responses, done.revision) }
  } catch (error) {
    takes.releaseIfLost(error)
    return isTxnRejection(error) ? { type: 'rejected' } : { type: 'unknown', error }
  }
}

export type GroupOptions = {
  readonly persists: () => boolean
  /** Whether `body` needs no keys beside the job's own. A read would delay the whole group. */
  readonly mayJoin: (known: Snapshot) => boolean
  readonly demand?: Demand | undefined
  /** See `TransactOptions`. It counts only once a full store has rejected the group. */
  readonly isClaimed?: boolean
}

/** Like `changeJob`, for an idempotent `body`. Resolves with undefined if the demand was not part of the commit. */
export async function changeInGroup(
  bound: BoundQueue,
  id: string,
  body: Body<void>,
  { persists, mayJoin, demand, isClaimed = false }: GroupOptions,
): Promise<Claimed | undefined> {
  const { session } = bound
  return inJobOrder(bound, id, body, async (remembering, known) => {
    let mayHaveCommitted = false
    if (known !== undefined && mayJoin(known)) {
      const outcome = await session.part(createGroupCommit).join({ change: { known, body: remembering }, demand })
      if (outcome.type === 'committed') return demand && outcome.shares.get(demand)
      mayHaveCommitted = outcome.type === 'unknown'
    } else await session.endOfTurn()
    await transact(session, remembering, { known, persists, mayHaveCommitted, isClaimed })
    return undefined
  })
}

export async function takeInGroup(session: Session, demand: Demand): Promise<Claimed> {
  const outcome = await session.part(createGroupCommit).join({ demand })
  if (outcome.type === 'unknown') throw outcome.error
  return outcome.type === 'committed' ? (outcome.shares.get(demand) as Claimed) : takeAlone(session, demand)
}

/** Also builds more of the queue's index. */
export async function takeAlone(session: Session, demand: Demand): Promise<Claimed> {
  const takes = new Takes(session, [demand])
  try {
    const { responses, revision } = await session.givenClient.txn({
      compare: [],
      success: takes.operations,
      failure: [],
    })
    return takes.read(responses, revision).get(demand) as Claimed
  } catch (error) {
    takes.releaseIfLost(error)
    throw error
  }
}
