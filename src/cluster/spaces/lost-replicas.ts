/**
 * Removes replicas of available spaces whose disk is lost. Only an operator can declare that: a server that peers
 * cannot reach may still accept client writes.
 */
import { err, ok, type MemberId, type Result, failure } from '../../platform/base/index.ts'
import { lastReplicaFailure, type MemberState, type Metadata, isConnected, strandedOn } from '../member/index.ts'
import { addJoining, placeNew, randomReplicaId, type PlacementServer } from '../placement/index.ts'
import { encodeSpaceChange, type SpaceReplica, type SpaceRecord } from '../../protocol/wire/index.ts'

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
  readonly member: MemberState
  readonly sites: () => readonly PlacementServer[]
}

type Succession = { readonly space: SpaceRecord; readonly successor: MemberId }

/**
 * Chooses a new host for the next available space whose only replica is on `server`. Undefined if there is no such
 * space. Errors: invalid-request if no server may host it.
 */
function planSuccession(
  { home, member, sites }: LostReplicasContext,
  server: MemberId,
): Result<Succession | undefined> {
  const stranded = home
    .spaces()
    .filter(({ kind, copies }) => kind === 'available' && copies.every((replica) => replica.server === server))
  const [space] = stranded
  if (space === undefined) return ok(undefined)
  const others = sites().filter((site) => site.server !== server)
  const [successor] = placeNew(1, others, home.spaces())
  if (successor === undefined) return err(lastReplicaFailure(member.directory.nameOf(server), stranded))
  return ok({ space, successor })
}

/** Every refusal of a lost disk, so that none comes after a replica has been given up. */
export function checkDiskLost(context: LostReplicasContext, server: MemberId): Result<unknown> {
  const { home, member } = context
  const name = member.directory.nameOf(server)
  if (isConnected(member, server))
    return err(failure('invalid-request', `cannot declare the disk of ${name} lost: that server is still reachable`))
  const stranded = strandedOn(home, server, new Set([...home.drained(), server]))
  return stranded.length > 0 ? err(lastReplicaFailure(name, stranded)) : planSuccession(context, server)
}

/**
 * Removes a drained server's replicas of available spaces from the catalogue. A space's last replica is replaced by an
 * empty one. Errors: invalid-request if no server may host that, and those of any write.
 */
export function removeLostReplicas(
  context: LostReplicasContext,
  server: MemberId,
  deadlineMs: number,
  done: (result: Result<void>) => void,
): void {
  const { home } = context
  const { world } = context.member
  const { clock } = world
  const isLost = (replica: SpaceReplica): boolean => replica.server === server
  const step = (): void =>
    home.linearizable(deadlineMs, (barrier) => {
      if (!barrier.ok) return done(barrier)
      const succession = planSuccession(context, server)
      if (!succession.ok) return done(succession)
      if (succession.value !== undefined) {
        // The catalogue does not record the loss, so a successor that the rebalancer adds later would wait for ever.
        const { space, successor } = succession.value
        const copies = addJoining(space.copies, successor, 'drained', () => randomReplicaId(world))
        return place(space, copies)
      }
      const available = home.spaces().filter(({ kind }) => kind === 'available')
      for (const space of available) {
        const copies = withoutLost(space, isLost)
        if (copies !== undefined) return place(space, copies)
      }
      return done(ok())
    })
  const place = ({ number, version, wanted }: SpaceRecord, copies: readonly SpaceReplica[]): void => {
    const bytes = encodeSpaceChange({ type: 'place', number, version, wanted, copies })
    home.propose({ kind: 'space', bytes, session: undefined, deadlineMs }, (result) => {
      if (result.ok) step()
      else if (clock.monotonicMs() + RETRY_MS < deadlineMs) clock.setTimer(RETRY_MS, step)
      else done(result)
    })
  }
  step()
}
