/**
 * The states of a member, decoded from its record and the Raft configuration, and the transitions between them.
 * `member-rules.ts` and `member-entries.ts` add the conditions of each transition, such as a healthy quorum, and
 * `members.ts` writes the records. docs/internals/raft.md prints the table.
 */
import type { MemberId } from '../../../platform/base/index.ts'
import type { Config } from '../../../raft/index.ts'
import type { MemberRecord } from '../../../protocol/wire/index.ts'

export type KnownMembers = {
  readonly records: ReadonlyMap<MemberId, MemberRecord>
  /** Ids of removed members; a member id is never reused. */
  readonly removed: ReadonlySet<MemberId>
  /** The number of voters, if an operator has set it for the cluster. */
  readonly wantedVoters?: number | undefined
}

export type MembershipState =
  /** The id has never been used. */
  | 'new'
  /** A learner that the leader promotes once it has caught up. */
  | 'joining'
  /** A learner that only an operator promotes. */
  | 'learner'
  | 'voter'
  /** A voter whose record still names the member that it replaces. Only below the feature level `replacedMembers`. */
  | 'taking-over'
  /** A learner to which the leader may give a vote. */
  | 'standby'
  /** A data server, which is outside the Raft configuration. */
  | 'data'
  /** These three have a successor and no vote. The leader removes them once they hold no replicas or blobs. */
  | 'replaced'
  | 'replaced-standby'
  | 'replaced-data'
  /** Final. The record of a voter lasts until the joint configuration that removes it completes. */
  | 'removed'

export function stateOf(id: MemberId, known: KnownMembers, config: Config): MembershipState {
  const record = known.records.get(id)
  if (record === undefined) return known.removed.has(id) ? 'removed' : 'new'
  if (record.kind === 'data') return record.leaves ? 'replaced-data' : 'data'
  if (config.voters.includes(id)) return record.joining ? 'taking-over' : 'voter'
  if (!isInConfig(config, id)) return 'removed'
  if (record.kind === 'standby') return record.leaves ? 'replaced-standby' : 'standby'
  if (isLeaving(id, known, config)) return 'replaced'
  return record.joining ? 'joining' : 'learner'
}

const REPLACED = ['replaced', 'replaced-standby', 'replaced-data'] as const
const MEMBERS = ['joining', 'learner', 'voter', 'taking-over', 'standby', 'data', ...REPLACED] as const

/** A membership change, or what happens to a member because of its successor's change (`replace`). */
type Event = 'bootstrap' | 'add' | 'join' | 'promote' | 'takeVote' | 'enlist' | 'seat' | 'unseat' | 'replace' | 'remove'

type Transition = {
  readonly event: Event
  readonly from: readonly MembershipState[]
  readonly to: MembershipState
  readonly when: string
}

/** Every change of a member's state. The other membership changes leave it as it is. */
export const TRANSITIONS: readonly Transition[] = [
  { event: 'bootstrap', from: ['new'], to: 'voter', when: 'the cluster is created' },
  { event: 'add', from: ['new'], to: 'joining', when: 'an operator adds a voter, or replaces a voter or learner' },
  { event: 'add', from: ['new'], to: 'learner', when: 'an operator adds a learner' },
  { event: 'add', from: ['new'], to: 'data', when: 'an operator replaces a data server or standby' },
  { event: 'join', from: ['new'], to: 'joining', when: 'a server joins while a voter is missing' },
  { event: 'join', from: ['new'], to: 'data', when: 'any other server joins' },
  { event: 'promote', from: ['joining', 'learner', 'standby', 'taking-over'], to: 'voter', when: 'it has caught up' },
  {
    event: 'takeVote',
    from: ['joining'],
    to: 'taking-over',
    when: 'its predecessor holds data; only in old logs',
  },
  { event: 'enlist', from: ['data'], to: 'standby', when: 'the home group needs a voter' },
  { event: 'seat', from: ['standby'], to: 'voter', when: 'it has caught up, and its vote is needed' },
  { event: 'unseat', from: ['voter', 'taking-over'], to: 'standby', when: 'there are too many voters' },
  { event: 'replace', from: ['voter'], to: 'standby', when: 'a standby is seated in its place' },
  { event: 'replace', from: ['joining', 'learner', 'voter'], to: 'replaced', when: 'its successor gets a vote' },
  { event: 'replace', from: ['standby'], to: 'replaced-standby', when: 'its successor starts or gets a vote' },
  { event: 'replace', from: ['data'], to: 'replaced-data', when: 'its successor starts' },
  {
    event: 'replace',
    from: ['joining', 'learner', 'voter', 'standby', 'replaced', 'replaced-standby'],
    to: 'removed',
    when: 'its successor is promoted, and it holds no data',
  },
  { event: 'remove', from: MEMBERS, to: 'removed', when: 'it holds no data' },
  { event: 'remove', from: ['new'], to: 'removed', when: 'a space gives up a replica that was never added' },
]

/** Whether the table has a transition for this event from this state. */
export const allows = (event: Event, state: MembershipState): boolean =>
  TRANSITIONS.some((transition) => transition.event === event && transition.from.includes(state))

export const isMember = (state: MembershipState): boolean => state !== 'new' && state !== 'removed'

export const isDataServer = (state: MembershipState): boolean => state === 'data' || state === 'replaced-data'

/** Whether the member is a home server that stays one when the present joint configuration, if any, completes. */
export function isInConfig({ voters, learners, learnersNext }: Config, id: MemberId): boolean {
  return voters.includes(id) || learners.includes(id) || learnersNext.includes(id)
}

/** Whether this member's replacement has already become a voter in its place, so that it is removed once drained. */
export function isLeaving(id: MemberId, { records }: Pick<KnownMembers, 'records'>, config: Config): boolean {
  if (records.get(id)?.leaves === true) return true
  for (const [successor, { replaces }] of records) if (replaces === id && config.voters.includes(successor)) return true
  return false
}

/**
 * Whether a member may get data, in any of the states above. A drain or a successor closes it to new replicas and blobs.
 * The change `emptied` then records that it holds no blobs. Cancelling the drain or the replacement opens it again.
 */
type DrainState = 'open' | 'closed' | 'emptied'

type Drainable = Pick<MemberRecord, 'leaves' | 'replaces' | 'isEmptied'> & { readonly id: MemberId }

/** Returns a function that decodes the drain state of any of the `members`. */
export function drainStates(
  members: readonly Drainable[],
  drained: ReadonlySet<MemberId>,
): (member: Drainable) => DrainState {
  const withSuccessor = new Set(members.map(({ replaces }) => replaces))
  return ({ id, leaves, isEmptied }) => {
    const isClosed = leaves || drained.has(id) || withSuccessor.has(id)
    if (!isClosed) return 'open'
    return isEmptied === true ? 'emptied' : 'closed'
  }
}

/** The members whose replacement has never started. They are closed, except as the last resort of a new space. */
export function withUnstartedSuccessor(
  members: readonly Pick<MemberRecord, 'replaces' | 'instance'>[],
): ReadonlySet<MemberId> {
  return new Set(members.flatMap(({ replaces, instance }) => (instance === undefined ? (replaces ?? []) : [])))
}
