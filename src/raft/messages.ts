/** Handles what all messages have in common before their own handlers run: newer and older terms (Raft 5.1). */
import { logIndex, type MemberId } from '../platform/base/index.ts'
import { onAppend, onCommit, onHeartbeat, onSnapshot } from './follower-handlers.ts'
import { sendOnceTermIsDurable, type Core, type MessageOf } from './core.ts'
import { ignoresVote, onTimeoutNow, onVote, onVoteReply } from './election.ts'
import { onAppendReply, onHeartbeatReply } from './leader-handlers.ts'
import { onReadIndex, onReadIndexReply, rejectRead } from './read-index.ts'
import { becomeFollower } from './roles.ts'
import type { RaftMessage } from './types.ts'

type Handlers = { readonly [Type in RaftMessage['type']]: (core: Core, message: MessageOf<Type>) => void }

/**
 * The handler of each Raft message type. When one runs, the message's term equals the local term, except for pre-votes.
 */
const HANDLERS: Handlers = {
  vote: onVote,
  voteReply: onVoteReply,
  append: onAppend,
  appendReply: onAppendReply,
  heartbeat: onHeartbeat,
  heartbeatReply: onHeartbeatReply,
  commit: onCommit,
  snapshot: onSnapshot,
  readIndex: onReadIndex,
  readIndexReply: onReadIndexReply,
  timeoutNow: onTimeoutNow,
}

export function onMessage(core: Core, message: RaftMessage): void {
  if (message.type === 'vote' && ignoresVote(core, message)) return
  if (message.term < core.term) return onStale(core, message)
  if (message.term > core.term && !carriesFutureTerm(message)) {
    becomeFollower(core, message.term, leaderBy(message))
  }
  const handle = HANDLERS[message.type] as (core: Core, message: RaftMessage) => void
  handle(core, message)
}

/** A pre-vote and its grant carry a future term, which must not advance the local term. */
function carriesFutureTerm(message: RaftMessage): boolean {
  return (
    (message.type === 'vote' && message.preVote) || (message.type === 'voteReply' && message.preVote && message.granted)
  )
}

/** The types of Raft messages that only a leader sends. */
const LEADER_MESSAGES: ReadonlySet<RaftMessage['type']> = new Set(['append', 'heartbeat', 'commit', 'snapshot'])

function leaderBy(message: RaftMessage): MemberId | undefined {
  return LEADER_MESSAGES.has(message.type) ? message.from : undefined
}

/**
 * Answers a message of an older term with the present term, so that a deposed leader or an outdated candidate steps
 * down.
 */
function onStale(core: Core, message: RaftMessage): void {
  switch (message.type) {
    case 'append':
    case 'heartbeat':
    case 'commit': {
      const { index, term } = core.log.base
      sendOnceTermIsDurable(core, message.from, {
        type: 'appendReply',
        index: logIndex(0),
        rejected: true,
        hintIndex: index,
        hintTerm: term,
      })
      return
    }
    case 'vote':
      sendOnceTermIsDurable(core, message.from, { type: 'voteReply', preVote: message.preVote, granted: false })
      return
    case 'readIndex':
      rejectRead(core, message)
      return
    case 'readIndexReply':
      onReadIndexReply(core, message)
      return
    case 'voteReply':
    case 'appendReply':
    case 'heartbeatReply':
    case 'snapshot':
    case 'timeoutNow':
      return
    default:
      message satisfies never
  }
}
