/** The native `take` operations of one transaction, which claim the jobs that workers' slots have asked for. */
import { text, toHex } from '../../platform/base/index.ts'
import type { RequestOp, ResponseOp, TakeResponse } from '../../protocol/etcd/index.ts'
import { expected } from '../index.ts'
import { liveKeys } from './from-index.ts'
import { idAfter, type QueueKeys } from './keys.ts'
import type { BoundQueue, Session } from './session.ts'
import { startMark } from './start-marks.ts'
import { hasCode, transactInChunks } from './transaction.ts'

export type Demand = {
  readonly queue: QueueKeys
  /** The worker's lease. */
  readonly lease: bigint
  readonly most: number
  readonly lockMs: number
  /** Undefined unless the worker wants to defer the starts. */
  readonly workerId: string | undefined
}
/** A demand's share of a `take`. */
export type Claimed = TakeResponse & { readonly revision: number; readonly mayDefer: boolean }
export type Claim = { readonly id: string; readonly revision: number }

type Take = { readonly first: Demand; readonly demands: Demand[]; most: number }

export const MAX_TAKEN = 16
/** A request that takes longer has met an outage, and not just load. */
export const OUTAGE_MS = 2_000

export class Takes {
  readonly operations: readonly RequestOp[]
  readonly #session: Session
  readonly #takes: readonly Take[]
  readonly #nonce: string
  readonly #sentMs: number

  constructor(session: Session, demands: readonly Demand[]) {
    this.#session = session
    this.#takes = mergeDemands(demands)
    this.#nonce = toHex(session.internals.world.random.bytes(6))
    this.#sentMs = session.clusterMs()
    this.operations = this.#takes.map((take) => this.#operationOf(take))
  }

  /** Divides the claimed jobs among the demands. `responses` are those to `operations`. */
  read(responses: readonly ResponseOp[], revision: number): ReadonlyMap<Demand, Claimed> {
    const nowMs = this.#session.clusterMs()
    const shares = new Map<Demand, Claimed>()
    for (const [i, { first, demands }] of this.#takes.entries()) {
      const response = expected(responses[i], 'take').take
      // After a slow response, the lock in the mark is too short, and the claim may be gone.
      const isFresh = nowMs - this.#sentMs < Math.min(first.lockMs / 2, OUTAGE_MS)
      const mayDefer = first.workerId !== undefined && isFresh
      const jobs = [...response.jobs]
      for (const demand of demands)
        shares.set(demand, { ...response, jobs: jobs.splice(0, demand.most), revision, mayDefer })
    }
    return shares
  }

  /** Frees the jobs of a lost response in the background. They would otherwise count as stalled without having run. */
  releaseIfLost(error: unknown): void {
    if (!hasCode(error, 'outcome-unknown')) return
    const deferring = this.#takes.flatMap(({ first }) => (first.workerId === undefined ? [] : first.queue))
    for (const queue of new Map(deferring.map((one) => [one.name, one])).values())
      // If this fails, the stall check frees them.
      this.#release({ session: this.#session, queue }).catch(() => undefined)
  }

  async #release(bound: BoundQueue): Promise<void> {
    const prefix = bound.queue.native('claims')
    const own = (await liveKeys(bound, 'claims')).filter(({ value }) => text(value).includes(`${this.#nonce} `))
    await releaseClaims(
      bound,
      own.map(({ key, modRevision }) => ({ id: idAfter(prefix, key), revision: modRevision })),
    )
  }

  #operationOf({ first: { queue, lease, lockMs, workerId }, most }: Take): RequestOp {
    const start = workerId === undefined ? '' : startMark(workerId, this.#session.nowMs(), this.#sentMs + lockMs)
    return {
      type: 'take',
      take: { queue: queue.nameBytes(), lease, mark: start + this.#nonce, most, spare: 0, ttl: 0 },
    }
  }
}

/** The demands of one worker share a `take`. */
function mergeDemands(demands: readonly Demand[]): readonly Take[] {
  const takes: Take[] = []
  for (const demand of demands) {
    const take = takes.findLast(
      ({ first }) => first.lease === demand.lease && first.queue === demand.queue && first.workerId === demand.workerId,
    )
    if (take === undefined || take.most + demand.most > MAX_TAKEN)
      takes.push({ first: demand, demands: [demand], most: demand.most })
    else {
      take.demands.push(demand)
      take.most += demand.most
    }
  }
  return takes
}

/** Returns jobs that have not started to their places. */
export async function releaseClaims({ session, queue }: BoundQueue, claims: readonly Claim[]): Promise<void> {
  await transactInChunks(session, claims, async (tx, chunk) => {
    await tx.read(chunk.map(({ id }) => queue.native('claims', id)))
    for (const { id, revision } of chunk) {
      const key = queue.native('claims', id)
      if (tx.stored(key)?.modRevision !== revision) continue
      tx.fence(key)
      tx.delete(key)
    }
    return []
  })
}
