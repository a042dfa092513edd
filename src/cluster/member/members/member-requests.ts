/** Membership requests: list, change, and leader transfer. */
import type { Done, FailureCode, GroupId, MemberId, Result } from '../../../platform/base/index.ts'
import { err, failure, memberId, ok } from '../../../platform/base/index.ts'
import { MEMBER_LIST_RESPONSE, type Member } from '../../../protocol/etcd/index.ts'
import { encodeMemberChange, encodeSpaceChange, type MemberChange } from '../../../protocol/wire/index.ts'
import { spaceNumbered } from '../../../replication/replica/index.ts'
import { drainMember } from './drain.ts'
import type { Metadata } from '../metadata/metadata.ts'
import { checkVoters } from '../options.ts'
import { isConnected, type MemberState } from '../member.ts'
import type { MemberChangeRequest, Requests } from '../requests.ts'
import { createSessionCheck } from '../requests/session-check.ts'
import type { ServedSpace } from '../served-space.ts'

const UNKNOWN_OUTCOME_CODES: ReadonlySet<FailureCode> = new Set(['timed-out', 'outcome-unknown', 'member-not-found'])

export type MemberRequests = Pick<Requests, 'members' | 'changeMembers'>

export function createMemberRequests(member: MemberState, home: Metadata): MemberRequests {
  const { world, settings, directory, levels } = member
  const capDeadline = (deadlineMs: number): number =>
    Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs)
  const checkSession = createSessionCheck(() => home.status().appliedIndex, home, member.identity.current.cluster)
  return {
    members(isLinearizable, deadlineMs, done) {
      const withInstance = (one: Member): Member => {
        const instance = directory.viewOf(memberId(one.id))?.instance
        return instance === undefined ? one : { ...one, instance }
      }
      const respond = (): void =>
        done(ok({ members: directory.list(), revision: home.status().revision, withInstance }))
      if (!isLinearizable) return respond()
      home.linearizable(capDeadline(deadlineMs), (confirmed) => (confirmed.ok ? respond() : done(confirmed)))
    },
    changeMembers(request, session, deadlineMs, done) {
      const change = (onResult: typeof done): void =>
        afterArchive(member, home, request, capDeadline(deadlineMs), (allowed) => {
          if (!allowed.ok) return onResult(allowed)
          return propose((result) => {
            allowed.value()
            onResult(result)
          })
        })
      const propose = (onResult: typeof done): void => {
        const resolved = applySlotPolicy(member, home, changeOf(member, request))
        if (!resolved.ok) return onResult(resolved)
        const bytes = encodeMemberChange(resolved.value)
        return checkSession(session, capDeadline(deadlineMs), (stale) => {
          if (stale !== undefined) onResult(err(stale))
          else home.propose({ kind: 'member', bytes, session, deadlineMs: capDeadline(deadlineMs) }, onResult)
        })
      }
      // Below the floor the applier may not know data servers, and so would make every newcomer a voter.
      const changeAtFloor = (): void =>
        levels.raise(levels.due(), deadlineMs, (raised) =>
          raised.ok || levels.hasFloor() ? change(done) : done(raised),
        )
      if (request.type === 'voters') {
        const rejection = checkVoters(request.count)
        if (rejection !== undefined) return done(err(rejection))
        return changeAtFloor()
      }
      // Reject the promotion of a replaced member at once: the leader would do so only at the deadline, as most
      // membership rejections are transient.
      if (
        request.type === 'promote' &&
        home.status().membership.members.some(({ id, leaves }) => id === request.id && leaves)
      ) {
        const text = `cannot promote ${directory.nameOf(request.id)}: it has been replaced, and leaves once its replicas have moved`
        return done(err(failure('config-change-refused', text)))
      }
      if (request.type === 'add' && request.isJoin) return changeAtFloor()
      if (request.type !== 'remove') return change(done)
      const wasMember = home.status().membership.members.some(({ id }) => id === request.id)
      return drainMember(member, home, request.id, deadlineMs, (drained) => {
        if (!drained.ok) return done(drained)
        return change((result) => {
          // A replaced member removes itself, possibly concurrently with this request. If it is already removed, report
          // success.
          if (
            wasMember &&
            !result.ok &&
            result.error.code === 'member-not-found' &&
            home.status().membership.removed.has(request.id)
          ) {
            const body = MEMBER_LIST_RESPONSE.encode({
              members: directory.list().filter(({ isData }) => isData !== true),
            })
            return done(ok({ body, revision: home.status().revision }))
          }
          // The removal definitely failed, so cancel the drain.
          if (!result.ok && !UNKNOWN_OUTCOME_CODES.has(result.error.code)) drained.value.undo()
          return done(result)
        })
      })
    },
  }
}

/** A single server that has grown must not restore itself alone, so its archive records that first (ARCHIVE-20). */
function afterArchive(
  { options: { archiveHooks } }: MemberState,
  home: Metadata,
  request: MemberChangeRequest,
  deadlineMs: number,
  done: Done<() => void>,
): void {
  const isFirstJoin =
    request.type === 'add' && request.replaces === undefined && home.status().membership.members.length === 1
  if (archiveHooks !== undefined && isFirstJoin) archiveHooks.beforeGrowth(deadlineMs, done)
  else done(ok(() => undefined))
}

/** Creates the request that transfers the leadership of a space's group. */
export function createMoveLeader(
  member: MemberState,
  { replica, replicaAt }: Pick<ServedSpace, 'replica' | 'replicaAt'>,
): Requests['moveLeader'] {
  const { world, settings } = member
  const capDeadline = (deadlineMs: number): number =>
    Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs)
  return (to, deadlineMs, done) => {
    const { role, config } = replica.status()
    const target = replicaAt(to)
    if (role !== 'leader')
      done(err(failure('not-leader', `cannot transfer leadership: ${settings.name} is not the leader`)))
    else if (target !== undefined && config.voters.includes(target))
      replica.transferLeadership(target, capDeadline(deadlineMs), (moved) => {
        if (moved.ok) replacePreferredLeader(member, replica.group, to)
        done(moved)
      })
    else
      done(
        err(
          failure(
            'invalid-request',
            `cannot transfer leadership to member ${to.toString(16)}: it is not a voter of this space`,
            {
              etcd: 'ErrBadLeaderTransferee',
            },
          ),
        ),
      )
  }
}

/** Keeps the catalogue from undoing an operator's leader transfer. If the entry is lost, leadership merely returns. */
function replacePreferredLeader({ world, settings, metadata }: MemberState, number: GroupId, server: MemberId): void {
  const home = metadata()
  if (home === undefined || spaceNumbered(home.spaces(), number)?.preferredLeader === undefined) return
  const bytes = encodeSpaceChange({ type: 'prefer', number, server })
  const deadlineMs = world.clock.monotonicMs() + settings.requestTimeoutMs
  home.propose({ kind: 'space', bytes, session: undefined, deadlineMs }, () => undefined)
}

/**
 * Under a scaling policy, a server that starts empty replaces an absent member of its name that has no vote. That
 * includes one whose machine failed before its first start was complete.
 */
function applySlotPolicy(member: MemberState, home: Metadata, change: MemberChange): Result<MemberChange> {
  if (change.type !== 'join' || home.scaling().slots === undefined) return ok(change)
  const holder = home.status().membership.members.find(({ name, leaves }) => name === change.name && !leaves)
  if (holder?.kind === undefined) return ok(change)
  if (!isConnected(member, holder.id)) return ok({ ...change, replaces: holder.id })
  return err(
    failure(
      'config-change-refused',
      `cannot join as ${holder.name}: the member of that name still runs, so its slot is taken`,
    ),
  )
}

/** Builds the membership change for a request. A new member gets a random id. */
function changeOf({ world, settings }: MemberState, request: MemberChangeRequest): MemberChange {
  if (request.type !== 'add') return request
  const random = world.random.bytes(8)
  const randomId = new DataView(random.buffer, random.byteOffset).getBigUint64(0)
  const id = memberId(randomId === 0n ? 1n : randomId)
  const mayBeData = request.isJoin && !request.isLearner && request.replaces === undefined
  return mayBeData
    ? { type: 'join', id, name: request.name, peerUrls: request.peerUrls, voters: settings.voters }
    : { ...request, id }
}
