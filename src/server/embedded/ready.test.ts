/** What `server.ready`, `server.readiness` and a stop with `keepQuorum` wait for, in random conditions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OWNER_LEASE_EXPIRED } from '../../cluster/member/index.ts'
import { checkCases, type Dice } from '../../platform/base/cases.testkit.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { manualClock } from '../../platform/world/manual-clock.testkit.ts'
import { stopKeepingQuorum, type StopHost } from './keep-quorum.ts'
import { awaitReady, conditionForProbe, readinessOf, type ReadyHost } from './ready.ts'
import type { Runtime } from './runtime.ts'

const word = 'embedded/ready'
const runtime = { openWorld: () => ({ clock: manualClock(), stop() {} }) } as unknown as Runtime

type Condition = NonNullable<Awaited<ReturnType<StopHost['condition']>>>

function drawCondition(dice: Dice): Condition {
  const rarely = <T>(value: T): T | undefined => (dice.chance(0.15) ? value : undefined)
  const dependent = (i: number) => ({
    space: `space-${i}`,
    loses: dice.pick('quorum', 'redundancy'),
    isAvoidable: dice.chance(0.5),
  })
  return {
    status: { leader: dice.chance(0.9) ? 1n : undefined, revision: dice.pick(1, 1, 2) },
    unready: rarely('catching up'),
    clusterProblem: rarely('the store is split'),
    levelAwaits: rarely(dice.pick([], ['peer'])),
    restore: dice.pick('none', 'running', 'finished', 'finished'),
    dependents: dice.list(0, 3, dependent),
    hasQuorum: false,
    peers: [],
  } as unknown as Condition
}

const outcomeOf = async (call: Promise<void>): Promise<string> =>
  call.then(
    () => 'done',
    (error: SkeinError) => error.code,
  )

test('a server is ready only with a quorum of the right cluster, and after the restore that it awaits', async () => {
  await checkCases(
    { word, count: 300, reaches: ['done', 'timed-out', 'already-exists', 'stopping'] },
    async (dice, reach) => {
      const condition = drawCondition(dice)
      const [awaitsRestore, featureLevel, isReplacing, hasStopped] = [0.5, 0.5, 0.05, 0.05].map((share) =>
        dice.chance(share),
      ) as [boolean, boolean, boolean, boolean]
      const response = dice.pick('listed', 'listed', 'no-leader', 'permission-denied', 'authentication-failed')
      const host = {
        runtime,
        awaitsRestore,
        condition: async () => (isReplacing ? undefined : condition),
        stopError: () => (hasStopped ? new SkeinError(failure('stopping', '')) : undefined),
        lastRefusal: () => undefined,
        client: {
          async memberList({ linearizable }: { linearizable: boolean }) {
            if (linearizable && response !== 'listed') throw new SkeinError(failure(response, ''))
          },
        },
      } as unknown as ReadyHost
      const { status, clusterProblem, restore, levelAwaits, unready } = condition
      const lacksRestore = awaitsRestore && restore !== 'finished'
      const causes: readonly [holds: boolean, outcome: string][] = [
        [hasStopped, 'stopping'],
        [isReplacing || status.leader === undefined || clusterProblem !== undefined, 'timed-out'],
        [awaitsRestore && restore === 'none' && status.revision > 1, 'already-exists'],
        [lacksRestore || (featureLevel && levelAwaits !== undefined) || response === 'no-leader', 'timed-out'],
      ]
      const outcome = await outcomeOf(awaitReady(host, { timeoutMs: 0, featureLevel }))
      assert.equal(outcome, causes.find(([holds]) => holds)?.[1] ?? 'done')
      assert.equal(readinessOf(condition, awaitsRestore).isReady, unready === undefined && !lacksRestore)
      reach(outcome)
    },
  )
})

test('a stop waits for each loss that it can avoid, and for no other', async () => {
  await checkCases({ word, count: 60 }, async (dice) => {
    const condition = drawCondition(dice)
    let stops = 0
    const host = { runtime, tls: undefined, condition: async () => condition, stopNow: async () => void stops++ }
    const outcome = await outcomeOf(stopKeepingQuorum(host, { timeoutMs: 0 }))
    const mustWait = condition.dependents.some(({ isAvoidable }) => isAvoidable)
    assert.deepEqual([outcome, stops], mustWait ? ['timed-out', 0] : ['done', 1])
  })
})

test('a start blames the cluster key only after a peer has refused', async () => {
  const hintAfter = async (refusal: ReturnType<ReadyHost['lastRefusal']>): Promise<string> => {
    const condition = async () => ({ status: { leader: undefined } })
    const host = { runtime, condition, stopError: () => undefined, lastRefusal: () => refusal } as unknown as ReadyHost
    return awaitReady(host, { timeoutMs: 0 }).then(
      () => assert.fail('it is ready'),
      ({ hint }: SkeinError) => hint,
    )
  }
  assert.doesNotMatch(await hintAfter(undefined), /clusterKey/)
  assert.match(await hintAfter(failure('authentication-failed', 'S2 has another key')), /clusterKey/)
})

test('a probe waits for the renewal of an expired lease on the archive, but not through an outage', async () => {
  const setTimer = (_ms: number, callback: () => void) => (queueMicrotask(callback), { cancel() {} })
  const eager = { openWorld: () => ({ clock: { setTimer }, stop() {} }) } as unknown as Runtime
  const reasonAfter = async (expiredPolls: number): Promise<string | undefined> => {
    const condition = async () => ({ unready: expiredPolls-- > 0 ? OWNER_LEASE_EXPIRED : undefined }) as Condition
    return (await conditionForProbe({ runtime: eager, condition }))?.unready
  }
  assert.deepEqual([await reasonAfter(3), await reasonAfter(Infinity)], [undefined, OWNER_LEASE_EXPIRED])
})
