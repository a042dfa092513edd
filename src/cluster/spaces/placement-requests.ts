/** Operator requests on replica placement: change the replication factor, move a replica, drain a server. */
import type { Done, Failure, MemberId, Result } from '../../platform/base/index.ts'
import type { MemberState, Metadata } from '../member/index.ts'
import { err, failure, memberId, ok } from '../../platform/base/index.ts'
import { spaceNameOf } from '../../replication/replica/index.ts'
import type {
  ClientSession,
  SpaceChange,
  SpaceReplica,
  SpaceRecord,
  SpaceView,
  DrainRequest,
} from '../../protocol/wire/index.ts'
import { encodeSpaceChange, MAX_REPLICATION_FACTOR } from '../../protocol/wire/index.ts'
import { checkDiskLost, removeLostReplicas } from './lost-replicas.ts'
import { randomReplicaId, planRequestedMove, type PlacementServer } from '../placement/index.ts'

export interface SpaceMoves {
  /** Sets the replication factor; replicas follow asynchronously. Errors: space-unknown, invalid-request. */
  resize(
    request: { readonly name: string; readonly copies: number },
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<SpaceView>,
  ): void
  /**
   * Sets the replication factor only if the space's catalogue entry still equals `record`. Errors:
   * config-change-refused, and those of any write.
   */
  resizeFrom(record: SpaceRecord, wanted: number, deadlineMs: number, done: Done<SpaceView>): void
  /** Starts moving a replica. Errors: space-unknown, invalid-request, member-not-found, config-change-refused. */
  move(
    request: { readonly name: string; readonly from: bigint; readonly to: bigint },
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<SpaceView>,
  ): void
  /**
   * Drains a member, or cancels that with `undo`. Returns all spaces, including the object metadata space. `diskLost`
   * abandons its replicas of available spaces. Errors: member-not-found, and invalid-request if `diskLost` names a
   * reachable server, or no server may replace a space's last replica.
   */
  drain(
    request: DrainRequest,
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<readonly SpaceView[]>,
  ): void
}

/** Commits a catalogue change and returns the updated space. */
export type ChangeCatalogue = (
  spaceChange: SpaceChange,
  session: ClientSession | undefined,
  deadlineMs: number,
  done: Done<SpaceView>,
) => void

const PLACEMENT_RETRIES = 3

/** Plans a placement again if a concurrent change has outdated it: a chosen server has left, or is being drained. */
export function retryPlacement<T>(
  attempt: (done: Done<T>) => void,
  done: Done<T>,
  retries: number = PLACEMENT_RETRIES,
): void {
  attempt((result) => {
    if (result.ok) return done(result)
    const { code, details } = result.error
    const mayBeOutdated = code === 'member-not-found' || details?.['leaving'] !== undefined
    return mayBeOutdated && retries > 0 ? retryPlacement(attempt, done, retries - 1) : done(result)
  })
}

export type SpaceMovesContext = {
  readonly member: MemberState
  readonly home: Metadata
  readonly sites: () => readonly PlacementServer[]
  readonly change: ChangeCatalogue
  readonly list: (deadlineMs: number, done: Done<readonly SpaceView[]>) => void
}

export function createSpaceMoves({ member, home, sites, change, list }: SpaceMovesContext): SpaceMoves {
  const { world, settings, directory } = member
  const limit = (deadlineMs: number): number =>
    Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs)

  /** Plans and commits a space's new replicas from a linearizable read of the catalogue. */
  const changeReplicas = (
    name: string,
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<SpaceView>,
    plan: (space: SpaceRecord) => Result<Pick<SpaceRecord, 'wanted' | 'copies'>>,
  ): void => {
    const attempt = (callback: typeof done): void =>
      home.linearizable(limit(deadlineMs), (barrier) => {
        if (!barrier.ok) return callback(barrier)
        const space = home.spaces().find((space) => space.name === name)
        if (space === undefined) return callback(err(shardRequiredError(name, home.spaces()) ?? unplaceableSpace(name)))
        const planned = plan(space)
        if (!planned.ok) return callback(planned)
        const { wanted, copies } = planned.value
        const { number, version } = space
        return change({ type: 'place', number, version, wanted, copies }, session, deadlineMs, callback)
      })
    return retryPlacement(attempt, done)
  }

  const planMove = ({ wanted, copies, name }: SpaceRecord, from: MemberId, to: MemberId): Result<RequestedPlan> => {
    const [old, next] = [from, to].map((id) => directory.nameOf(id))
    const site = sites().find(({ server }) => server === to)
    if (site === undefined) return err(failure('member-not-found', `${next} is not a member that can host replicas`))
    if (site.admits !== undefined)
      return err(failure('member-not-found', `${next} is still joining, so no replica can move there yet`))
    if (site.isReplaced === true)
      return err(failure('invalid-request', `${next} is being replaced or removed, so no replica can move there`))
    if (site.isDrained) return err(failure('invalid-request', `${next} is drained: skein member undrain ${next}`))
    if (site.awayMs > 0)
      return err(failure('invalid-request', `${next} cannot be reached, so no replica can move there`))
    const isDone = (replica: SpaceReplica): boolean => replica.server === to && replica.state !== 'leaving'
    if (copies.some(isDone) && copies.every(({ server, state }) => server !== from || state === 'leaving'))
      return ok({ wanted, copies })
    const planned = planRequestedMove(copies, from, to, () => randomReplicaId(world))
    if (planned !== undefined) return ok({ wanted, copies: planned })
    const why = copies.some(({ server }) => server === to) ? `one on ${next} already` : `none on ${old} that stays`
    return err(failure('invalid-request', `space ${name} has ${why}: skein space list shows its replicas`))
  }

  return {
    resize({ name, copies: wanted }, session, deadlineMs, done) {
      const refusal = validateReplicationFactor(wanted)
      if (refusal !== undefined) return done(refusal)
      return changeReplicas(name, session, deadlineMs, done, ({ copies }) => ok({ wanted, copies }))
    },
    resizeFrom: ({ number, version, copies }, wanted, deadlineMs, done) =>
      change({ type: 'place', number, version, wanted, copies }, undefined, deadlineMs, done),
    move: ({ name, from, to }, session, deadlineMs, done) =>
      changeReplicas(name, session, deadlineMs, done, (space) => planMove(space, memberId(from), memberId(to))),
    drain(request, session, deadlineMs, done) {
      const id = request.member || (request.checkDiskLost ?? 0n)
      if (id === 0n) return list(deadlineMs, done)
      const { undo, diskLost } = request
      if (undo && diskLost) return done(err(UNDO_WITH_DISK_LOST))
      const server = memberId(id)
      const context = { home, member, sites }
      const respond: Done<unknown> = (result) => (result.ok ? list(deadlineMs, done) : done(result))
      return home.linearizable(limit(deadlineMs), (barrier) => {
        if (!barrier.ok) return done(barrier)
        const isMember = home.status().membership.members.some((member) => member.id === id)
        if (!isMember) return done(err(failure('member-not-found', `there is no member ${id.toString(16)}`)))
        if (request.member === 0n) return respond(checkDiskLost(context, server))
        // A refusal after the drain is committed would leave the server drained.
        const checked = diskLost ? checkDiskLost(context, server) : ok()
        if (!checked.ok) return done(checked)
        const bytes = encodeSpaceChange({ type: 'drain', server, isDrained: !undo })
        return home.propose({ kind: 'space', bytes, session, deadlineMs: limit(deadlineMs) }, (drained) =>
          drained.ok && diskLost ? removeLostReplicas(context, server, limit(deadlineMs), respond) : respond(drained),
        )
      })
    },
  }
}

const UNDO_WITH_DISK_LOST = failure(
  'invalid-request',
  'cannot undo a drain and declare the disk lost at once: a server whose disk is lost gets no replicas',
)

type RequestedPlan = Pick<SpaceRecord, 'wanted' | 'copies'>

/** The error for naming a sharded space where a shard is required. Undefined if `name` is not a sharded space. */
export function shardRequiredError(name: string, spaces: readonly SpaceRecord[]): Failure | undefined {
  const shard = spaces.find((space) => space.part !== undefined && spaceNameOf(space) === name)
  if (shard === undefined) return undefined
  return failure('space-kind', `the space ${name} is sharded: name one of its shards, such as ${shard.name}`)
}

function unplaceableSpace(name: string): ReturnType<typeof failure> {
  if (name === 'default')
    return failure(
      'invalid-request',
      'the replicas of the space default cannot be moved or resized: it is on all home servers of the cluster',
    )
  return failure('space-unknown', `there is no space ${JSON.stringify(name)}`)
}

export function validateReplicationFactor(copies: number): Result<never> | undefined {
  if (copies >= 1 && copies <= MAX_REPLICATION_FACTOR) return undefined
  return err(failure('invalid-request', `a space has 1 to ${MAX_REPLICATION_FACTOR} replicas, not ${copies}`))
}
