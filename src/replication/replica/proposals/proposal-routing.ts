/**
 * Routes proposals to the log: a leader passes its own and forwarded proposals to its Raft core, a follower forwards
 * its own to the leader. Membership and catalogue changes are validated by `member-changes.ts`.
 */
import { err, failure, type Failure, type MemberId, type Result } from '../../../platform/base/index.ts'
import type { Proposed, RaftInput } from '../../../raft/index.ts'
import type { PeerFrame } from '../../../protocol/wire/index.ts'
import {
  encodeCommand,
  isDatedCommand,
  isMemberCommand,
  isSpaceCommand,
  isTimedCommand,
  withCommandTime,
} from '../../../protocol/wire/index.ts'
import { checkCommand } from './command-check.ts'
import type { MemberChanges } from '../members/member-changes.ts'
import { isTransient, type Pending, type Proposals } from './proposals.ts'
import type { ReplicaOptions, Transport } from '../types.ts'

type Frame<Type extends PeerFrame['type']> = Extract<PeerFrame, { type: Type }>

export interface ProposalRouting {
  /** Passes queued proposals to the local Raft core. Call only while leader. */
  toOwnCore(): void
  /** Sends this server's waiting proposals to the leader. */
  toLeader(leader: MemberId): void
  /** Handles a proposal forwarded by a follower. `rejection`, if set, is why this server accepts no proposals now. */
  onProposal(from: MemberId, frame: Frame<'proposal'>, rejection: Failure | undefined): void
  onRejection(frame: Frame<'proposalRefused'>): void
  /** Appends a clock entry ahead of all waiting proposals. It is never resent. Returns whether the log took it. */
  appendClock(body: Uint8Array, time: 'now' | 'backdated'): boolean
}

export type ProposalRoutingContext = {
  readonly options: Pick<ReplicaOptions, 'group' | 'self' | 'incarnation' | 'space'>
  readonly transport: Pick<Transport, 'sendControl'>
  readonly proposals: Proposals
  readonly memberChanges: Pick<MemberChanges, 'propose' | 'checkNewReplicas' | 'onCatalogueAppended'>
  /**
   * Feeds an input to the Raft core. Called from within the replica's loop, so it must not schedule another iteration.
   */
  readonly step: (input: RaftInput) => Result<Proposed | undefined>
  /** See `ReplicaEnvironment`. */
  readonly floorRefusal: () => Failure | undefined
  /** The cluster time for a command that this leader appends now. */
  readonly takeTime: () => number
  /** Called before the leader appends commands that need a timestamp. `isTimed`: the first one carries the time. */
  readonly beforeDated: (isTimed: boolean) => void
}

export function createProposalRouting(context: ProposalRoutingContext): ProposalRouting {
  const { transport, proposals, memberChanges, step } = context
  const { group, self, incarnation, space } = context.options

  const sendable = (): readonly Pending[] => proposals.waiting(context.floorRefusal())

  const withTime = (command: Uint8Array): Uint8Array =>
    isTimedCommand(command) ? withCommandTime(command, context.takeTime()) : command

  const proposeData = (waiting: readonly Pending[]): void => {
    if (waiting.length === 0) return
    const dated = waiting.find(({ command }) => isDatedCommand(command))
    if (dated !== undefined) context.beforeDated(isTimedCommand(dated.command))
    let rejection: Failure | undefined
    const all = step({ type: 'propose', data: waiting.map((entry) => withTime(entry.command)) })
    for (const entry of waiting) {
      // The Raft core rejects a batch as a whole, but a prefix may fit, so retry one by one. Stop at the first
      // rejection to preserve proposal order.
      if (!all.ok && rejection === undefined) {
        const single = isTransient(all.error) ? all : step({ type: 'propose', data: [withTime(entry.command)] })
        if (!single.ok) rejection = single.error
      }
      proposals.markSent(entry)
      if (rejection !== undefined) proposals.onRejected(entry.sequence, rejection, !isTransient(rejection))
    }
  }

  const changeCatalogue = (command: Uint8Array): Result<unknown> => {
    const rejection = memberChanges.checkNewReplicas(command)
    if (rejection !== undefined) return err(rejection)
    const result = step({ type: 'propose', data: [command] })
    if (result.ok && result.value !== undefined) memberChanges.onCatalogueAppended(result.value.firstIndex)
    return result
  }

  const appendForwarded = (
    from: MemberId,
    frame: Frame<'proposal'>,
    rejection: Failure | undefined,
  ): Result<unknown> => {
    const invalid = checkCommand(frame, from, space)
    if (invalid !== undefined) return err(invalid)
    if (rejection !== undefined) return err(rejection)
    if (isMemberCommand(frame.command)) return memberChanges.propose(frame.command)
    if (isSpaceCommand(frame.command)) return changeCatalogue(frame.command)
    if (isDatedCommand(frame.command)) context.beforeDated(isTimedCommand(frame.command))
    return step({ type: 'propose', data: [withTime(frame.command)] })
  }

  return {
    toOwnCore() {
      const all = sendable()
      const needValidation = all.filter(({ command }) => isMemberCommand(command) || isSpaceCommand(command))
      proposeData(needValidation.length === 0 ? all : all.filter((entry) => !needValidation.includes(entry)))
      for (const entry of needValidation) {
        const isMemberChange = isMemberCommand(entry.command)
        const result = isMemberChange ? memberChanges.propose(entry.command) : changeCatalogue(entry.command)
        proposals.markSent(entry)
        if (!result.ok) proposals.onRejected(entry.sequence, result.error, !isTransient(result.error))
      }
    },
    toLeader(leader) {
      let canSend = true
      for (const entry of sendable()) {
        const { sequence, command } = entry
        const frame = { type: 'proposal', group, server: self, incarnation, sequence, command } as const
        // Once the connection's buffer is full, all later proposals wait too, to preserve their order.
        canSend &&= transport.sendControl(leader, frame) === 'sent'
        if (canSend) proposals.markSent(entry)
        else proposals.pause(entry)
      }
    },
    onProposal(from, frame, rejection) {
      const result = appendForwarded(from, frame, rejection)
      if (result.ok) return
      const { code, message } = result.error
      const { sequence } = frame
      const reply = { type: 'proposalRefused', group, incarnation: frame.incarnation, sequence } as const
      transport.sendControl(from, { ...reply, code, message })
    },
    appendClock(body, time) {
      if (proposals.admit(0) !== undefined) return false
      // As in `propose`, read the watermark before allocating the sequence number.
      const completedBelow = proposals.completedBelow()
      const origin = { space, server: self, incarnation, completedBelow, sequence: proposals.nextSequence() }
      const timeMs = time === 'now' ? context.takeTime() : 0
      const command = encodeCommand({ kind: 'clock', ...origin, session: undefined, timeMs, body })
      return step({ type: 'propose', data: [command] }).ok
    },
    onRejection(frame) {
      // Ignore rejections for an earlier incarnation, in which the sequence number meant another proposal.
      if (frame.incarnation !== incarnation) return
      const error = failure(frame.code, frame.message)
      proposals.onRejected(frame.sequence, error, !isTransient(error))
    },
  }
}
