/**
 * Brings proposals into the log. If this server leads, it gives its own proposals and those of other members to its
 * consensus core. Otherwise it sends its own to the leader. Commands that change the membership go through
 * `member-changes.ts`, which also judges changes of the catalogue.
 */
import type { Failure, MemberId, Result } from '../../../platform/base/index.ts'
import { err, failure } from '../../../platform/base/index.ts'
import type { Proposed, RaftInput } from '../../../raft/index.ts'
import type { PeerFrame } from '../../../protocol/wire/index.ts'
import { isMemberCommand, isSpaceCommand, isTimedCommand, withCommandTime } from '../../../protocol/wire/index.ts'
import { checkCommand } from './command-check.ts'
import type { MemberChanges } from '../members/member-changes.ts'
import type { Pending, Proposals } from './proposals.ts'
import { keepsWaiting } from './proposals.ts'
import type { ReplicaOptions, Transport } from '../types.ts'

type Frame<Type extends PeerFrame['type']> = Extract<PeerFrame, { type: Type }>

export interface ProposalRouting {
  /** Gives the waiting proposals to this server's own core. Call it while this server leads. */
  toOwnCore(): void
  /** Sends this server's waiting proposals to the leader. */
  toLeader(leader: MemberId): void
  /**
   * Handles a proposal from a member that takes this server for the leader. `refusal` says why this server accepts no
   * proposals, and is undefined if it does.
   */
  onProposal(from: MemberId, frame: Frame<'proposal'>, refusal: Failure | undefined): void
  onRefusal(frame: Frame<'proposalRefused'>): void
}

export type ProposalRoutingContext = {
  readonly options: Pick<ReplicaOptions, 'group' | 'self' | 'incarnation' | 'space'>
  readonly transport: Pick<Transport, 'sendControl'>
  readonly proposals: Proposals
  readonly memberChanges: Pick<MemberChanges, 'propose' | 'refuseCopies' | 'catalogueChanges'>
  /** Gives the core one input. It must not ask for another turn, because it is called within one. */
  readonly step: (input: RaftInput) => Result<Proposed | undefined>
  /** The cluster's time for a command that enters the log now, because this server leads. */
  readonly takeTime: () => number
}

export function createProposalRouting(context: ProposalRoutingContext): ProposalRouting {
  const { transport, proposals, memberChanges, step } = context
  const { group, self, incarnation, space } = context.options

  const timed = (command: Uint8Array): Uint8Array =>
    isTimedCommand(command) ? withCommandTime(command, context.takeTime()) : command

  const proposeData = (waiting: readonly Pending[]): void => {
    if (waiting.length === 0) return
    let refusal: Failure | undefined
    const all = step({ type: 'propose', data: waiting.map((entry) => timed(entry.command)) })
    for (const entry of waiting) {
      // The core refuses a batch as a whole. Its first proposals may still fit, so they are tried one by one. After the
      // first refusal no more are tried, because proposals of one server must not overtake each other.
      if (!all.ok && refusal === undefined) {
        const one = keepsWaiting(all.error) ? all : step({ type: 'propose', data: [timed(entry.command)] })
        if (!one.ok) refusal = one.error
      }
      proposals.handed(entry)
      if (refusal !== undefined) proposals.refused(entry.sequence, refusal, !keepsWaiting(refusal))
    }
  }

  const changeCatalogue = (command: Uint8Array): Result<unknown> => {
    const refusal = memberChanges.refuseCopies(command)
    if (refusal !== undefined) return err(refusal)
    const result = step({ type: 'propose', data: [command] })
    if (result.ok && result.value !== undefined) memberChanges.catalogueChanges(result.value.firstIndex)
    return result
  }

  const enterLog = (from: MemberId, frame: Frame<'proposal'>, refusal: Failure | undefined): Result<unknown> => {
    const unsound = checkCommand(frame, from, space)
    if (unsound !== undefined) return err(unsound)
    if (refusal !== undefined) return err(refusal)
    if (isMemberCommand(frame.command)) return memberChanges.propose(frame.command)
    if (isSpaceCommand(frame.command)) return changeCatalogue(frame.command)
    return step({ type: 'propose', data: [timed(frame.command)] })
  }

  return {
    toOwnCore() {
      const all = proposals.waiting()
      const judged = all.filter(({ command }) => isMemberCommand(command) || isSpaceCommand(command))
      proposeData(judged.length === 0 ? all : all.filter((entry) => !judged.includes(entry)))
      for (const entry of judged) {
        const isOfMembers = isMemberCommand(entry.command)
        const result = isOfMembers ? memberChanges.propose(entry.command) : changeCatalogue(entry.command)
        proposals.handed(entry)
        if (!result.ok) proposals.refused(entry.sequence, result.error, !keepsWaiting(result.error))
      }
    },
    toLeader(leader) {
      let hasRoom = true
      for (const entry of proposals.waiting()) {
        const { sequence, command } = entry
        const frame = { type: 'proposal', group, server: self, incarnation, sequence, command } as const
        // If the connection has no room for a proposal, all later ones wait as well, so that they arrive in order.
        hasRoom &&= transport.sendControl(leader, frame) === 'sent'
        if (hasRoom) proposals.handed(entry)
        else proposals.pause(entry)
      }
    },
    onProposal(from, frame, refusal) {
      const result = enterLog(from, frame, refusal)
      if (result.ok) return
      const { code, message } = result.error
      const { sequence } = frame
      const reply = { type: 'proposalRefused', group, incarnation: frame.incarnation, sequence } as const
      transport.sendControl(from, { ...reply, code, message })
    },
    onRefusal(frame) {
      // The refusal may belong to an earlier run of this server, in which the number stood for another proposal.
      if (frame.incarnation !== incarnation) return
      const error = failure(frame.code, frame.message)
      proposals.refused(frame.sequence, error, !keepsWaiting(error))
    },
  }
}
