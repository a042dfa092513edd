/**
 * Workload in which one client repeatedly creates, uses, moves and deletes a space. Each generation must start empty
 * and keep its acknowledged writes. A lagging server may answer for the previous generation; its cluster id reveals
 * that, and `space-fence.ts` checks whether it may.
 */
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { isUnknownOutcome, type OperationContext } from './scenario-template.ts'
import type { FenceChecker } from './space-fence.ts'

const KEY = 'value'
const MAX_REPLICAS = 4

export interface SpaceGenerations {
  /** Randomly creates, writes, reads, moves, resizes or deletes the space. Client errors are rethrown. */
  act(turn: OperationContext): Promise<void>
  /** Reads the space once more after all faults have healed, and checks its content. */
  settle(client: Client): Promise<void>
  readonly problems: readonly string[]
}

export function createSpaceGenerations(name: string, fence: FenceChecker): SpaceGenerations {
  const problems: string[] = []
  /** Writes with an unknown outcome. They may take effect at any time, even in a later generation. */
  const open = new Set<string>()
  /** Whether a deletion of the space had an unknown outcome, and so may still delete a later generation. */
  let mayVanish = false
  let stage: 'absent' | 'present' | 'ending' = 'absent'
  let acknowledged: string | undefined
  /** Cluster id of the space's current generation. */
  let generation: bigint | undefined

  const create = async (client: Client, copies: number): Promise<void> => {
    // An earlier attempt with an unknown outcome may already have created the space.
    const made = await fence
      .fencing(name, async () => client.spaces.create(name, { replicas: copies }))
      .catch(except('space-exists'))
    const known = made ?? (await client.spaces.list()).find((space) => space.name === name)
    stage = 'present'
    acknowledged = undefined
    generation = known?.clusterId
  }

  const remove = async (client: Client): Promise<void> => {
    stage = 'ending'
    try {
      await fence.fencing(name, async () => client.spaces.delete(name).catch(except('space-unknown')))
    } catch (error) {
      if (isUnknownOutcome(error)) mayVanish = true
      throw error
    }
    stage = 'absent'
    fence.probe(name, ['lease read', 'write'])
  }

  const put = async (client: Client, value: string): Promise<void> => {
    try {
      const { header } = await fence.checked(name, 'write', async () => client.space(name).put(KEY, value))
      if (header?.clusterId === generation) acknowledged = value
    } catch (error) {
      if (isUnknownOutcome(error)) open.add(value)
      throw recorded(error)
    }
  }

  const get = async (client: Client, isMended = false): Promise<void> => {
    const { header, kvs } = await fence
      .checked(name, 'read', async () => client.space(name).range({ key: utf8(KEY) }))
      .catch((error: unknown) => {
        throw recorded(error)
      })
    const isEarlier = header?.clusterId !== generation
    if (isEarlier && isMended) problems.push(`space-content: ${name} is served by a deleted generation`)
    if (isEarlier) return
    const [found] = kvs
    const value = found && text(found.value)
    if (value === acknowledged || (value !== undefined && open.has(value))) return
    problems.push(`space-content: ${name} has ${value ?? 'nothing'}, and ${acknowledged ?? 'nothing'} was acknowledged`)
  }

  /** Moves a replica to a server without one, if there is any. */
  const move = async (client: Client, integer: OperationContext['integer']): Promise<void> => {
    const [home, ...spaces] = await client.spaces.list()
    const copies = spaces.find((space) => space.name === name)?.replicas ?? []
    const others =
      home?.replicas.filter(({ memberId }) => copies.every((replica) => replica.memberId !== memberId)) ?? []
    const [from, to] = [copies[integer(2, copies.length)], others[integer(3, others.length)]]
    if (from !== undefined && to !== undefined) await client.spaces.move(name, from.memberId, to.memberId)
  }

  const recorded = (error: unknown): unknown => {
    if (!(error instanceof SkeinError) || error.code !== 'space-unknown') return error
    if (mayVanish) stage = 'absent'
    else problems.push(`space-lost: ${name} was created, but does not exist: ${error.message}`)
    return error
  }

  return {
    problems,
    async act({ client, id, fraction, integer }) {
      if (stage === 'absent') return create(client, 1 + integer(0, MAX_REPLICAS))
      if (stage === 'ending' || fraction(1) < 0.15) return remove(client)
      if (fraction(1) < 0.25) return move(client, integer)
      if (fraction(1) < 0.35) return void (await client.spaces.resize(name, 1 + integer(0, MAX_REPLICAS)))
      // A leader asks for a lease only after a lease read.
      if (fraction(4) < 0.3) fence.probe(name, ['lease read'])
      return fraction(2) < 0.5 ? put(client, id) : get(client)
    },
    async settle(client) {
      if (stage !== 'present') return
      await get(client, true).catch((error: unknown) => {
        if (stage === 'present') throw error
      })
    },
  }
}

/** Returns a catch handler that ignores errors with this code. */
export function except(code: string): (error: unknown) => undefined {
  return (error) => {
    if (error instanceof SkeinError && error.code === code) return undefined
    throw error
  }
}
