/**
 * Raft message faults: loss, duplication, reordering and Byzantine servers. Raft does not tolerate the last, so it is
 * never generated, and a run with one is expected to fail.
 */
import type { RaftMessage } from '../../raft/index.ts'
import type { Listener, MessageEffect } from '../message-faults.ts'
import type { FaultParams } from './fault.ts'
import { numberFrom, oneOf, TARGET } from './param-validation.ts'
import { type KindOf, members, resolve, type FaultContext, undoAll } from './kind.ts'

type Kinds = 'lost-messages' | 'repeated-messages' | 'late-messages' | 'liar'

const CHANCE = numberFrom(0, 1)

export const MESSAGE_KINDS: { readonly [Kind in Kinds & keyof FaultParams]: KindOf<Kind> } = {
  'lost-messages': {
    weight: 1,
    relativeDuration: 2,
    fields: { chance: CHANCE },
    draw: (chance) => ({ chance: 0.01 + chance.fraction() ** 2 * 0.5 }),
    inject: (stage, { chance }) => everywhere(stage, { lost: chance }),
  },
  'repeated-messages': {
    weight: 0.7,
    relativeDuration: 6,
    fields: { chance: CHANCE },
    draw: (chance) => ({ chance: chance.one([0.03, 0.5, 1]) }),
    inject: (stage, { chance }) => everywhere(stage, { repeated: chance }),
  },
  'late-messages': {
    weight: 1,
    relativeDuration: 2,
    fields: { chance: CHANCE, latestMs: numberFrom(0, 3_600_000) },
    draw: (chance) => ({ chance: 0.01 + chance.fraction() ** 2 * 0.9, latestMs: 1 + chance.fraction() ** 3 * 3_000 }),
    inject: (stage, { chance, latestMs }) => everywhere(stage, { late: chance, latestMs }),
  },
  liar: {
    weight: 0,
    relativeDuration: 2,
    fields: { target: TARGET, lie: oneOf('votes-for-all', 'keeps-nothing') },
    draw: (chance) => ({ target: chance.target(), lie: chance.one(['votes-for-all', 'keeps-nothing']) }),
    inject(stage, { target, lie }) {
      const liar = resolve(stage, target)
      return members(stage)
        .find((one) => one === liar)
        ?.messages.impair({ listener: LIARS[lie] })
    },
  },
}

function everywhere(stage: FaultContext, effect: MessageEffect): (() => void) | undefined {
  const undos = members(stage).map(({ messages }) => messages.impair(effect))
  return undos.length === 0 ? undefined : undoAll(undos)
}

const LIARS: { readonly [Lie in FaultParams['liar']['lie']]: Listener } = {
  /** A Byzantine server that votes for every candidate, even one whose log is behind. */
  'votes-for-all'(received) {
    if (received.type !== 'vote') return undefined
    return [{ ...answeringTo(received), type: 'voteReply', preVote: received.preVote, granted: true }]
  },
  /** A Byzantine follower that acknowledges log entries without storing them. */
  'keeps-nothing'(received) {
    const answering = answeringTo(received)
    if (received.type === 'heartbeat')
      return [{ ...answering, type: 'heartbeatReply', round: received.round, isPromised: false }]
    if (received.type === 'commit') return []
    if (received.type !== 'append') return undefined
    const index = received.entries.at(-1)?.index ?? received.prevIndex
    return [
      { ...answering, type: 'appendReply', index, rejected: false, hintIndex: index, hintTerm: received.prevTerm },
    ]
  },
}

function answeringTo({ from, to, term }: RaftMessage): Pick<RaftMessage, 'from' | 'to' | 'term'> {
  return { from: to, to: from, term }
}
