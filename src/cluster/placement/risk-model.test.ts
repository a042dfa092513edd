/** Checks `riskOf` on random replica sets, against counts of the roles that their servers have. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../platform/base/cases.testkit.ts'
import { memberId } from '../../platform/base/index.ts'
import { riskOf, type Risk } from './risk.ts'

function drawCase(dice: Dice) {
  const trouble = dice.pick(0.1, 0.3)
  const servers = dice.list(1, 6, (i) => {
    const role = dice.pick('holder', 'holder', 'holder', 'holder', 'leaver', 'copier', 'learner', 'spare')
    return {
      id: memberId(BigInt(i + 1)),
      role,
      holds: role === 'holder' || role === 'leaver',
      isUp: !dice.chance(trouble),
      isFull: dice.chance(trouble / 2),
      isAbsent: dice.chance(trouble),
      isEligible: !dice.chance(trouble),
    }
  })
  const kind = dice.pick('strong', 'available', 'blobs')
  const blocker = dice.chance(0.1) ? dice.pick('no-quorum', 'no-source', 'no-target') : undefined
  return { servers, kind, blocker, wanted: dice.pick(1, 2, 3, 3, 3, 5) }
}

type Case = ReturnType<typeof drawCase>
type Server = Case['servers'][number]

function assess({ servers, ...set }: Case): Risk {
  const idsOf = (matches: (server: Server) => boolean) => servers.filter(matches).map(({ id }) => id)
  const flag = (name: 'isUp' | 'isFull' | 'isAbsent') => (id: bigint) => servers[Number(id) - 1]?.[name] === true
  const replicas = {
    complete: idsOf(({ holds }) => holds),
    leaving: idsOf(({ role }) => role === 'leaver'),
    joining: idsOf(({ role }) => role === 'copier' || role === 'learner'),
    awaitingVote: idsOf(({ role }) => role === 'learner'),
  }
  const states = { eligible: idsOf(({ isEligible }) => isEligible), isUp: flag('isUp'), isFull: flag('isFull') }
  return riskOf({ name: '', ...set, ...replicas }, states, flag('isAbsent'))
}

function factsOf({ servers, kind, wanted, blocker }: Case) {
  const holders = servers.filter(({ holds }) => holds)
  const eligible = servers.filter(({ isEligible }) => isEligible)
  const suffices = (count: number, of: number): boolean => (kind === 'strong' ? 2 * count > of : count > 0)
  const sources = holders.filter(({ isUp }) => isUp)
  const canMove = kind !== 'strong' || suffices(sources.length, holders.length)
  const isCopied = servers.some(({ role, isUp, isFull }) => role === 'copier' && isUp && !isFull)
  const isMoving = isCopied && canMove && sources.length > 0 && blocker === undefined
  return { holders, eligible, sources, suffices, canMove, isMoving, target: Math.min(wanted, eligible.length) }
}

function expectedLoss(given: Case): Omit<Risk, 'repair'> {
  const { holders, eligible, sources, suffices, canMove, isMoving, target } = factsOf(given)
  const usable = sources.filter(({ isFull }) => given.kind === 'blobs' || !isFull)
  const left = usable.filter(({ isAbsent }) => !isAbsent).length
  const isServing = suffices(usable.length, holders.length)
  const losesSecond = left === 1 && usable.length > 1 && target >= 3 && (given.kind === 'blobs' || isMoving)
  const loss = suffices(left, holders.length) ? (losesSecond ? 'redundancy' : undefined) : 'quorum'
  const best = Math.max(holders.length, target)
  const canSpare = (best >= 3 || eligible.length >= 3) && suffices(best - 1, best)
  return { isServing, isMoving, canMove, loses: isServing ? loss : undefined, canSpare }
}

function expectedRepair(given: Case): Risk['repair'] {
  const { holders, eligible, sources, suffices, canMove, isMoving, target } = factsOf(given)
  const { servers, kind, blocker } = given
  const kept = holders.filter(({ role, isUp, isAbsent }) => !isAbsent && (isUp || role !== 'leaver'))
  const learners = servers.filter(({ role, isAbsent }) => role === 'learner' && !isAbsent)
  const hasFormerVoter = kind === 'strong' && holders.some((one) => one.role === 'leaver' && !kept.includes(one))
  if (kept.length >= target && !hasFormerVoter) {
    const staying = [...kept, ...learners].filter(({ isUp, isEligible }) => isUp || isEligible || learners.length === 0)
    const up = staying.filter(({ isUp }) => isUp).length
    const survivesStop = kind === 'blobs' ? up - 1 >= 2 : suffices(up - 1, staying.length)
    const couldHaveMargin =
      up < staying.length && staying.length >= 3 && eligible.filter(({ isUp }) => isUp).length >= 3
    return sources.length > 0 && couldHaveMargin && !survivesStop ? 'no-margin' : 'complete'
  }
  const hasTarget = eligible.some(({ holds, isUp, isFull }) => !holds && isUp && !isFull)
  const causes: readonly [holds: boolean, repair: Risk['repair'] | undefined][] = [
    [sources.length === 0, 'no-source'],
    [!canMove, 'no-quorum'],
    [blocker !== undefined, blocker],
    [learners.length > 0 && kept.length + learners.length >= target, 'no-vote'],
    [isMoving, 'copying'],
    [kept.length < target && !hasTarget, 'no-target'],
  ]
  return causes.find(([holds]) => holds)?.[1] ?? 'waiting'
}

test('the loss and the repair of a replica set follow from its servers', async () => {
  const repairs = ['complete', 'copying', 'waiting', 'no-vote', 'no-margin', 'no-quorum', 'no-source', 'no-target']
  await checkCases(
    { word: 'risk-model', count: 5_000, reaches: [...repairs, 'quorum', 'redundancy'] },
    (dice, reach) => {
      const given = drawCase(dice)
      const risk = assess(given)
      assert.deepEqual(risk, { ...expectedLoss(given), repair: expectedRepair(given) })
      reach(risk.repair)
      reach(String(risk.loses))
    },
  )
})
