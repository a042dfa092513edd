/** Membership changes, injected like faults because bugs often show during them. `operator.ts` performs them. */
import type { SimServer } from '../cluster.ts'
import type { FaultParams, NewcomerChange, Target } from './fault.ts'
import { FLAG, listOf, numberFrom, oneOf, TARGET } from './param-validation.ts'
import { type FaultRandom, DONE, type KindOf, resolve, type FaultContext } from './kind.ts'
import type { Operator } from './operator.ts'

type Kinds = 'add-member' | 'change-newcomer' | 'promote-learner' | 'replace-member' | 'remove-member'

/** How many servers that join mid-run can be targets of membership faults. Fewer may have joined. */
const JOINED = 3
const NEWCOMER_CHANGES: readonly NewcomerChange[] = ['promote', 'readdress', 'remove', 'replace']

export const MEMBER_KINDS: { readonly [Kind in Kinds & keyof FaultParams]: KindOf<Kind> } = {
  'add-member': {
    weight: 3,
    relativeDuration: 0,
    fields: { isLearner: FLAG },
    draw: (chance) => ({ isLearner: chance.fraction() < 0.4 }),
    inject: (stage, { isLearner }) =>
      noteTarget(stage, isLearner ? stage.operator.addLearner() : stage.operator.join()),
  },
  'promote-learner': {
    weight: 1.5,
    relativeDuration: 0,
    fields: {},
    draw: () => ({}),
    inject: (stage) => noteTarget(stage, stage.operator.promote()),
  },
  'change-newcomer': {
    weight: 1.5,
    relativeDuration: 0,
    fields: {
      first: oneOf('add', 'learner', 'replace'),
      changes: listOf(oneOf(...NEWCOMER_CHANGES)),
      startsAfterMs: numberFrom(0, 60_000),
      target: TARGET,
    },
    draw: (chance) => ({
      first: chance.one(['add', 'learner', 'replace']),
      changes: Array.from({ length: 1 + chance.integer(3) }, () => chance.one(NEWCOMER_CHANGES)),
      startsAfterMs: chance.fraction() ** 2 * 1_000,
      target: memberFrom(chance),
    }),
    inject: (stage, how) =>
      noteTarget(
        stage,
        stage.operator.changeNewcomer(how, how.first === 'replace' ? resolve(stage, how.target) : undefined),
      ),
  },
  'replace-member': toMember((operator, server) => operator.replace(server)),
  'remove-member': toMember((operator, server) => operator.remove(server)),
}

function toMember(
  change: (operator: Operator, server: SimServer) => string | undefined,
): KindOf<'replace-member'> & KindOf<'remove-member'> {
  return {
    weight: 2.5,
    relativeDuration: 0,
    fields: { target: TARGET },
    draw: (chance) => ({ target: memberFrom(chance) }),
    inject(stage, { target }) {
      const server = resolve(stage, target)
      return server && noteTarget(stage, change(stage.operator, server))
    },
  }
}

function memberFrom(chance: FaultRandom): Target {
  const target = chance.target()
  return typeof target === 'number' ? chance.integer(chance.servers + JOINED) : target
}

/**
 * Records `about`, the server affected by a membership change, as the fault's target. It is undefined if nothing
 * changed.
 */
function noteTarget({ onTarget }: FaultContext, about: string | undefined): (() => void) | undefined {
  if (about === undefined) return undefined
  onTarget?.(about)
  return DONE
}
