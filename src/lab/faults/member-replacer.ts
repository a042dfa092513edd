/**
 * A simulated operator that replaces members after disk loss, on the same machine, following `skein member replace`.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { Member } from '../../protocol/etcd/index.ts'
import { describeAbortedRun } from '../problems.ts'
import type { SimServer } from '../cluster.ts'
import { createClusterAdmin } from './cluster-admin.ts'
import type { FaultEnvironment } from './environment.ts'

export interface Repairer {
  /**
   * Starts replacing a member that lost its disk, and retries until the new member is a voter or another server has
   * taken over.
   */
  replace(server: SimServer): void
  /** Resolves with any problems once all member replacements are complete. */
  finished(): Promise<readonly string[]>
}

const PAUSE_MS = 100
/** A replacement member that has not started by then is abandoned: its operator never got the response. */
const ABANDONED_MS = 5_000
/** Time limit for member replacements to complete after all faults have healed. */
const REPAIR_TIMEOUT_MS = 60_000

/**
 * `isRenewed`: the server has restarted on an empty disk. `promisedMs`: when another pending replacement was first
 * seen. `lost`: disk losses not yet reported to the cluster, which would wait forever for those members' CRDT replicas.
 */
type State = { isRenewed: boolean; promisedMs: number | undefined; readonly lost: Set<bigint> }

export function createRepairer(setting: Pick<FaultEnvironment, 'simulation' | 'cluster'>): Repairer {
  const { simulation } = setting
  const open = new Map<SimServer, State>()
  const problems: string[] = []
  const admin = createClusterAdmin('repairer', setting)

  /** Performs the next step of replacing this server's member. Returns true when the replacement is complete. */
  const step = async (server: SimServer, state: State): Promise<boolean> => {
    const ask = async <T>(call: (admin: Client) => Promise<T>): Promise<T | SkeinError> =>
      admin.ask(server.member?.endpoints ?? [], call)
    const answer = await ask(async (admin) => admin.memberList({ linearizable: true }))
    const members = answer instanceof SkeinError ? [] : answer.members
    if (members.length === 0) return false
    for (const id of state.lost) {
      const result = await ask(async (admin) => admin.spaces.drain(id, { diskLost: true }))
      if (!(result instanceof SkeinError) || result.code === 'member-not-found') state.lost.delete(id)
    }
    const url = `http://${server.address}`
    // Ignore leaving members, whose address a successor may already use.
    const here = members.filter(({ peerUrls, leaves }) => peerUrls.includes(url) && leaves !== true)
    if (server.removed) {
      // The server was removed mid-replacement. Remove any member still listed at its address, which would never start.
      const [left] = here
      if (left !== undefined) await ask(async (admin) => admin.memberRemove(left.id))
      return left === undefined
    }
    if (state.isRenewed) {
      server.start()
      const own = here.find(({ id }) => id === server.running?.memberId)
      return own !== undefined && !own.isLearner && own.joining !== true && own.name !== ''
    }
    // A member without a name has not started yet. It is the replacement, unless it is the member that lost its disk.
    if (here.some(({ name, id }) => name === '' && id !== server.member?.id)) {
      state.isRenewed = true
      server.member?.renew()
      return false
    }
    // The replacement member may have lost its disk too. Remove it before replacing the old member again.
    const [old] = here
    const successor = here.find(({ joining }) => joining === true) ?? abandoned(members, old, state)
    if (successor !== undefined) await ask(async (admin) => admin.memberRemove(successor.id))
    else if (old !== undefined) await ask(async (admin) => admin.memberAdd({ peerUrls: [url], replaces: old.id }))
    // Done if another operator has removed or replaced the old member.
    return old === undefined
  }

  const abandoned = (members: readonly Member[], old: Member | undefined, state: State): Member | undefined => {
    const promised = members.find(({ name, replaces }) => name === '' && replaces !== undefined && replaces === old?.id)
    state.promisedMs = promised === undefined ? undefined : (state.promisedMs ?? simulation.nowMs)
    return state.promisedMs !== undefined && simulation.nowMs - state.promisedMs > ABANDONED_MS ? promised : undefined
  }

  const work = async (server: SimServer, state: State): Promise<void> => {
    while (!(await step(server, state)) || state.lost.size > 0) await simulation.sleep(PAUSE_MS)
    open.delete(server)
  }

  return {
    replace(server) {
      const id = server.member?.id
      server.member?.retire()
      const known = open.get(server)
      if (known !== undefined) {
        known.isRenewed = false
        if (id !== undefined) known.lost.add(id)
        return
      }
      const state: State = { isRenewed: false, promisedMs: undefined, lost: new Set(id === undefined ? [] : [id]) }
      open.set(server, state)
      work(server, state).catch((error: unknown) => problems.push(describeAbortedRun(error)))
    },
    async finished() {
      const endMs = simulation.nowMs + REPAIR_TIMEOUT_MS
      while (open.size > 0 && simulation.nowMs < endMs) await simulation.sleep(PAUSE_MS)
      admin.close()
      const late = [...open.keys()].map(
        ({ name }) => `repairs: ${name} is not replaced ${REPAIR_TIMEOUT_MS} ms after the end of all faults`,
      )
      return [...problems, ...late]
    },
  }
}
