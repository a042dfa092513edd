/**
 * Reconciles a space's Raft configuration with the catalogue, on the group's leader. Each step is derived from applied
 * state, so any later leader can repeat it.
 *
 * A leaving replica first joins the group's removed ids, which are never re-added. Only then is it dropped from the
 * catalogue, and then deleted. So a delayed proposal cannot resurrect a replica whose data is gone.
 */
import { ok, type MemberId } from '../../platform/base/index.ts'
import type { Membership, Replica } from '../../replication/replica/index.ts'
import type { Metadata } from '../member/index.ts'
import type { MemberChange, SpaceReplica, SpaceRecord } from '../../protocol/wire/index.ts'
import { encodeMemberChange, encodeSpaceChange } from '../../protocol/wire/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task, type Tasks } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'

type ReplicaChange = Extract<MemberChange, { type: 'add' | 'remove' }>

export type Step =
  /** Update the catalogue to match the Raft configuration. */
  | { readonly type: 'place'; readonly copies: readonly SpaceReplica[] }
  /** Change the Raft configuration to match the catalogue. */
  | { readonly type: 'change'; readonly change: ReplicaChange }

/**
 * The next change that reconciles catalogue and Raft configuration, if any is possible now. `refused` is the replica
 * whose removal was just rejected. Leaving replicas are tried round-robin, because the quorum may allow only the
 * removal of a dead one.
 */
export function nextStep(
  { copies, wanted }: SpaceRecord,
  { members, removed }: Membership,
  lastRejected?: MemberId,
): Step | undefined {
  const roles = new Map(members.map(({ id, role }) => [id, role]))
  const updated = copies
    .filter(({ id, state }) => state !== 'leaving' || !removed.has(id))
    .map((replica): SpaceReplica => {
      if (replica.state === 'joining' && roles.get(replica.id) === 'voter') return inState(replica, 'stays')
      return removed.has(replica.id) ? inState(replica, 'leaving') : replica
    })
  if (updated.length !== copies.length || updated.some((replica) => !copies.includes(replica)))
    return { type: 'place', copies: updated }

  const leaving = copies.filter(({ state }) => state === 'leaving')
  const isReplaced = (id: MemberId): boolean => members.some(({ replaces }) => replaces === id)
  // A non-voter can be removed at any time. A voter stays until its replacement has caught up.
  const nonVoter = leaving.find(({ id }) => roles.get(id) !== 'voter' && roles.get(id) !== 'leaving')
  if (nonVoter !== undefined) return { type: 'change', change: { type: 'remove', id: nonVoter.id } }
  const unreplaced = leaving.filter(({ id }) => !isReplaced(id))
  const leavingVoter = unreplaced[unreplaced.findIndex(({ id }) => id === lastRejected) + 1] ?? unreplaced[0]
  const joining = copies.filter(({ state }) => state === 'joining')
  const next = joining.find(({ id }) => !roles.has(id))
  if (next !== undefined) {
    const replaces = leavingVoter?.id
    return { type: 'change', change: { type: 'add', id: next.id, peerUrls: [], isLearner: false, replaces } }
  }
  if (leavingVoter === undefined || !isSpareVoter({ copies, wanted }, leavingVoter.id)) return undefined
  return { type: 'change', change: { type: 'remove', id: leavingVoter.id } }
}

/** Whether a voter may be removed without passing its vote to a successor. */
export function isSpareVoter({ copies, wanted }: Pick<SpaceRecord, 'copies' | 'wanted'>, voter: MemberId): boolean {
  const replica = copies.find(({ id }) => id === voter)
  if (replica?.state !== 'leaving' || copies.some(({ state }) => state === 'joining')) return false
  // If a leaving voter's replacement was lost, keep the voter until the catalogue names another: the quorum may depend
  // on it.
  const staying = copies.filter(({ state }) => state === 'stays')
  return staying.length >= wanted || replica.reason === 'drained' || replica.reason === 'number'
}

const inState = (replica: SpaceReplica, state: SpaceReplica['state']): SpaceReplica => ({ ...replica, state })

export type ReconfigureContext = {
  readonly world: World
  readonly tasks: Tasks
  /** The local replica's id. */
  readonly self: MemberId
  readonly electionTimeoutMs: number
  readonly home: Metadata
  readonly replica: Replica
  readonly nameOf: (server: MemberId) => string
  /** Returns the space's record in the catalogue, or undefined once the space is deleted. */
  readonly space: () => SpaceRecord | undefined
}

/**
 * Starts the task that reconciles a space's Raft configuration with the catalogue. Wake it after each change of the
 * catalogue, the group's members or its leader.
 */
export function reconfigure({
  world,
  tasks,
  self,
  electionTimeoutMs,
  home,
  replica,
  nameOf,
  space,
}: ReconfigureContext): Task {
  let hasTriedHandOver = false
  let lastRejected: MemberId | undefined

  const runStep = (ended: StepDone): void => {
    const { role, membership } = replica.status()
    const record = role === 'leader' ? space() : undefined
    const step = record === undefined ? undefined : nextStep(record, membership, lastRejected)
    if (record === undefined || step === undefined) return ended(ok(), UNTIL_WOKEN)
    const successor = hasTriedHandOver ? undefined : successorOf(record)
    if (successor !== undefined) {
      hasTriedHandOver = true
      return replica.transferLeadership(successor, world.clock.monotonicMs() + electionTimeoutMs, () => ended(ok(), 0))
    }
    const deadlineMs = world.clock.monotonicMs() + 2 * electionTimeoutMs
    const common = { session: undefined, deadlineMs }
    if (step.type === 'change') {
      replica.propose({ kind: 'member', bytes: encodeMemberChange(step.change), ...common }, (result) => {
        lastRejected = result.ok || step.change.type === 'add' ? undefined : step.change.id
        if (result.ok) logMove(record, step.change)
        ended(result, 0)
      })
    } else {
      const { number, version, wanted } = record
      const bytes = encodeSpaceChange({ type: 'place', number, version, wanted, copies: step.copies })
      home.propose({ kind: 'space', bytes, ...common }, (result) => ended(result, 0))
    }
    return undefined
  }

  const logMove = ({ name, copies }: SpaceRecord, change: ReplicaChange): void => {
    const [from, to] = change.type === 'add' ? [change.replaces, change.id] : [change.id, undefined]
    const replicaOf = (id: MemberId | undefined): SpaceReplica | undefined =>
      copies.find((replica) => replica.id === id)
    const serverOf = (id: MemberId | undefined): string | undefined => {
      const replica = replicaOf(id)
      return replica === undefined ? undefined : nameOf(replica.server)
    }
    const why = replicaOf(to ?? from)?.reason
    world.diagnostics.log('info', 'copy-moves', { space: name, from: serverOf(from), to: serverOf(to), why })
  }

  /** Picks a new leader if the current leader's replica is leaving, so that writes need not wait for an election. */
  const successorOf = ({ copies }: SpaceRecord): MemberId | undefined => {
    const leaving = new Set(copies.filter(({ state }) => state === 'leaving').map(({ id }) => id))
    return leaving.has(self) ? replica.successor(leaving) : undefined
  }

  return tasks.begin({
    name: 'regroup-copies',
    everyMs: UNTIL_WOKEN,
    backoff: { firstMs: electionTimeoutMs / 2, longestMs: electionTimeoutMs },
    step: runStep,
  })
}
