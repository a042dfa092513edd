/**
 * Removes replicas of available spaces whose disk is lost. Only an operator can declare that: a server that peers
 * cannot reach may still accept client writes.
 */
import { ok, type MemberId, type Result } from '../../platform/base/index.ts'
import type { Metadata } from '../member/index.ts'
import { addJoining, placeNew, randomReplicaId, type PlacementServer } from '../placement/index.ts'
import { encodeSpaceChange, type SpaceReplica, type SpaceRecord } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'

/** Delay before replanning after a failed catalogue change. */
const RETRY_MS = 50

/**
 * The replica list after the next step of removing lost replicas: mark them leaving, then drop them. Undefined if none
 * or all are lost. If only joining replicas remain, they become permanent with the data they have.
 */
export function withoutLost(
  { copies }: Pick<SpaceRecord, 'copies'>,
  isLost: (replica: SpaceReplica) => boolean,
): readonly SpaceReplica[] | undefined {
  const lost = copies.filter(isLost)
  if (lost.length === 0 || lost.length === copies.length) return undefined
  if (lost.some(({ state }) => state !== 'leaving'))
    return copies.map((replica) =>
      lost.includes(replica) ? { ...replica, state: 'leaving', reason: 'drained' } : replica,
    )
  const remaining = copies.filter((replica) => !lost.includes(replica))
  return remaining.every(({ state }) => state === 'joining')
    ? remaining.map((replica) => ({ ...replica, state: 'stays' }))
    : remaining
}

type LostReplicasContext = {
  readonly home: Metadata
  readonly world: World
  readonly sites: () => readonly PlacementServer[]
}

/**
 * Removes a drained server's replicas of available spaces from the catalogue. A space's last replica is replaced by an
 * empty one, or stays if no server may host that.
 */
export function removeLostReplicas(
  { home, world, sites }: LostReplicasContext,
  server: MemberId,
  deadlineMs: number,
  done: (result: Result<void>) => void,
): void {
  const { clock } = world
  const isLost = (replica: SpaceReplica): boolean => replica.server === server
  const nextReplicas = (space: SpaceRecord): readonly SpaceReplica[] | undefined => {
    if (!space.copies.every(isLost)) return withoutLost(space, isLost)
    // The catalogue does not record the loss, so a successor that the rebalancer adds later would wait for ever.
    const others = sites().filter((site) => site.server !== server)
    const [successor] = placeNew(1, others, home.spaces())
    if (successor === undefined) return undefined
    return addJoining(space.copies, successor, 'drained', () => randomReplicaId(world))
  }
  const step = (): void =>
    home.linearizable(deadlineMs, (barrier) => {
      if (!barrier.ok) return done(barrier)
      for (const space of home.spaces()) {
        const copies = space.kind === 'available' ? nextReplicas(space) : undefined
        if (copies === undefined) continue
        const { number, version, wanted } = space
        const bytes = encodeSpaceChange({ type: 'place', number, version, wanted, copies })
        return home.propose({ kind: 'space', bytes, session: undefined, deadlineMs }, (result) => {
          if (result.ok) step()
          else if (clock.monotonicMs() + RETRY_MS < deadlineMs) clock.setTimer(RETRY_MS, step)
          else done(result)
        })
      }
      return done(ok())
    })
  step()
}
