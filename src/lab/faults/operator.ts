/**
 * A simulated operator that performs a plan's membership changes, concurrently. Rejections are tolerated, and a change
 * with unknown outcome may take effect late or never.
 */
import { memberId } from '../../platform/base/index.ts'
import type { SimServer } from '../cluster.ts'
import type { LossBudget } from './loss-budget.ts'
import { createClusterAdmin } from './cluster-admin.ts'
import type { FaultParams } from './fault.ts'
import type { HowAdded, Newcomer, MembershipRequests } from './membership-requests.ts'
import { addressOf, announce, ask, changeNewcomer, differences } from './membership-requests.ts'
import type { FaultEnvironment } from './environment.ts'

/** The limit on joins per run. `MAX_SERVERS` limits the cluster's size. */
const MAX_JOINS = 8
const MAX_SERVERS = 8
/**
 * The maximum number of times the member list is polled, after faults heal, until it matches the acknowledged
 * membership changes.
 */
const MAX_POLLS = 50
const READ_EVERY_MS = 200

const MACHINES: readonly string[] = Array.from({ length: MAX_JOINS }, (_, i) => `N${i + 1}`)

/** The addresses of all servers that may join. Clients know them from the start. */
export const JOINED_ADDRESSES: readonly string[] = MACHINES.map(addressOf)

/**
 * Counts of membership changes. `joined` counts servers started; the other fields count changes that the cluster
 * acknowledged.
 */
export type Changes = { joined: number; learners: number; promoted: number; replaced: number; removed: number }

/**
 * The simulated operator. Each method starts a membership change and returns the affected server's name, or undefined
 * if there is nothing to do.
 */
export interface Operator {
  /** Starts a server that joins by itself and is promoted once caught up. */
  join(): string | undefined
  addLearner(): string | undefined
  promote(): string | undefined
  replace(server: SimServer): string | undefined
  remove(server: SimServer): string | undefined
  /** Drains the server's replicas until the returned function is called. */
  drain(server: SimServer): () => void
  /** Adds a member, and changes it again before its server starts for the first time. */
  changeNewcomer(how: FaultParams['change-newcomer'], replaced: SimServer | undefined): string | undefined
  readonly changes: Readonly<Changes>
  /** Waits for all membership changes, then reports where the member list contradicts acknowledged ones. */
  finished(): Promise<readonly string[]>
}

export function createOperator(
  setting: Pick<FaultEnvironment, 'simulation' | 'cluster' | 'onJoin'> & { readonly budget: LossBudget },
): Operator {
  const { cluster, budget, onJoin } = setting
  const changes: Changes = { joined: 0, learners: 0, promoted: 0, replaced: 0, removed: 0 }
  const orders: MembershipRequests = {
    admin: createClusterAdmin('operator', setting),
    cluster,
    free: cluster.join === undefined ? [] : [...MACHINES],
    removedIds: new Set(),
    newUrls: new Map(),
  }
  /** Learners that this operator has added, and has not promoted yet. */
  const learners: Newcomer[] = []
  const open = new Set<Promise<void>>()

  const begin = (work: Promise<void>): void => {
    open.add(work)
    void work.finally(() => open.delete(work))
  }

  const start = (name: string): void => {
    cluster.join?.(name)
    onJoin?.(name)
  }
  const hasCapacity = (): boolean => cluster.servers.filter(({ removed }) => !removed).length < MAX_SERVERS

  const add = async (name: string, how: HowAdded): Promise<bigint | undefined> => {
    const id = await announce(orders, name, how)
    if (typeof id === 'string') return undefined
    start(name)
    return id
  }

  return {
    changes,
    join() {
      const name = hasCapacity() ? orders.free.shift() : undefined
      if (name === undefined) return undefined
      start(name)
      changes.joined++
      return name
    },
    addLearner() {
      const name = hasCapacity() ? orders.free.shift() : undefined
      if (name === undefined) return undefined
      const work = async (): Promise<void> => {
        const id = await add(name, { isLearner: true })
        if (id === undefined) return
        changes.learners++
        learners.push({ id, name })
      }
      begin(work())
      return name
    },
    promote() {
      const learner = learners.shift()
      if (learner === undefined) return undefined
      const work = async (): Promise<void> => {
        const answer = await ask(orders, async (admin) => admin.memberPromote(learner.id))
        if (typeof answer !== 'string') changes.promoted++
        // The learner may not have caught up yet, so it can be promoted later.
        else if (answer === 'refused') learners.push(learner)
      }
      begin(work())
      return learner.name
    },
    replace(server) {
      const replaces = server.member?.id
      const name = replaces === undefined || server.removed ? undefined : orders.free.shift()
      if (name === undefined || replaces === undefined) return undefined
      const work = async (): Promise<void> => {
        if ((await add(name, { replaces })) !== undefined) changes.replaced++
      }
      begin(work())
      return server.name
    },
    remove(server) {
      const id = server.member?.id
      // Removing a healthy member while another has just failed can lose the quorum. The leader may not know yet, so
      // check the data-loss budget.
      if (id === undefined || server.removed || !budget.take(memberId(id))) return undefined
      const work = async (): Promise<void> => {
        const answer = await ask(orders, async (admin) => admin.memberRemove(id), server.member?.endpoints)
        if (answer === 'refused') budget.giveBack(id)
        else if (answer !== 'unknown') {
          changes.removed++
          orders.removedIds.add(id)
        }
      }
      begin(work())
      return server.name
    },
    drain(server) {
      const order = async (undo: boolean): Promise<void> => {
        const id = server.member?.id
        if (id !== undefined) await ask(orders, async (admin) => admin.spaces.drain(id, { undo }))
      }
      const drained = order(false)
      begin(drained)
      return () => begin(drained.then(async () => order(true)))
    },
    changeNewcomer({ first, changes: wanted, startsAfterMs }, replaced) {
      const replaces = first === 'replace' ? replaced?.member?.id : undefined
      const isPossible =
        hasCapacity() && (first !== 'replace' || (replaces !== undefined && replaced?.removed === false))
      const name = isPossible ? orders.free.shift() : undefined
      if (name === undefined) return undefined
      const work = async (): Promise<void> => {
        const id = await announce(orders, name, {
          isLearner: first === 'learner',
          ...(replaces !== undefined && { replaces }),
        })
        let newcomer: Newcomer | undefined = typeof id === 'string' ? undefined : { id, name }
        for (const what of wanted) newcomer = newcomer && (await changeNewcomer(orders, newcomer, what))
        await setting.simulation.sleep(startsAfterMs)
        if (newcomer !== undefined) start(newcomer.name)
      }
      begin(work())
      return name
    },
    async finished() {
      while (open.size > 0) await Promise.all(open)
      let problems = await differences(orders)
      // Retry: the server that returned the member list may be stale.
      for (let polls = 1; problems.length > 0 && polls < MAX_POLLS; polls++) {
        await setting.simulation.sleep(READ_EVERY_MS)
        problems = await differences(orders)
      }
      orders.admin.close()
      return problems
    },
  }
}
