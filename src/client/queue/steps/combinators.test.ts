/** Random nests of `job.race` and `job.all` in a simulated queue, against the times at which their branches end. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { messageOf } from '../../../platform/base/index.ts'
import { asyncContext } from '../../../platform/world/node/index.ts'
import type { Job } from '../../index.ts'
import { runScene } from '../../simulated.testkit.ts'
import { recordsOf } from '../key-layout.ts'
import { combine, planCombination, type CombinationHost } from './combinators.ts'
import type { EnclosingBranches } from './format.ts'
import type { Branch } from './scopes.ts'
import { stepsSceneOf, type StepsScene } from './steps.testkit.ts'

const JOBS = 6
/** Far longer than a commit. */
const TICK_MS = 2_000

type Outcome = { readonly tick: number } & ({ readonly value: unknown } | { readonly error: string })
type Node = Outcome & { readonly run: (job: Job<unknown>) => Promise<unknown> }
type Drawing = {
  readonly dice: Dice
  readonly reach: Reach
  readonly scene: StepsScene
  readonly branches: Map<string, EnclosingBranches>
}

/** A sleep of a length that no other leaf has. Its branch may then throw, outside any step. */
function drawLeaf({ dice }: Drawing, name: string, ticks: number[]): Node {
  const [tick = 0] = ticks.splice(dice.between(0, ticks.length - 1), 1)
  const fate = dice.deal('returns', 'returns', 'returns', 'returns', 'returns', 'throws', 'throws once')
  let runs = 0
  const run = async (job: Job<unknown>): Promise<unknown> => {
    await job.sleep(name, tick * TICK_MS)
    const throws = fate === 'throws' || (fate === 'throws once' && runs++ === 0)
    return throws ? Promise.reject(new Error(`thrown by ${name}`)) : name
  }
  return { tick, run, ...(fate === 'returns' ? { value: name } : { error: name }) }
}

function drawNode(drawing: Drawing, name: string, path: EnclosingBranches, ticks: number[]): Node {
  const { dice, reach, scene, branches } = drawing
  branches.set(name, path)
  if (path.length === 2 || (path.length === 1 && dice.chance(0.4))) return drawLeaf(drawing, name, ticks)
  const kind = dice.deal('race', 'all')
  const nodes = ['x', 'y'].map((key) =>
    Object.assign(drawNode(drawing, `${name}${key}`, [...path, [name, key]], ticks), { key }),
  )
  const inOrder = nodes.toSorted((a, b) => a.tick - b.tick)
  const decisive = inOrder.find((node) => kind === 'race' || 'error' in node)
  const run = async (job: Job<unknown>): Promise<unknown> => {
    const bodies = Object.fromEntries(nodes.map((node) => [node.key, async () => node.run(job)]))
    // No worker runs these children, so their map always loses.
    const map = async () => job.map(`${name}-map`, scene.client.queue('children'), [1])
    return kind === 'race' ? job.race(name, { ...bodies, map }) : job.all(name, bodies)
  }
  reach(`${kind} ${decisive !== undefined && 'error' in decisive ? 'fails' : 'returns'}`)
  const { tick } = decisive ?? inOrder[1] ?? assert.fail()
  if (decisive !== undefined && 'error' in decisive) return { tick, run, error: decisive.error }
  const values = Object.fromEntries(nodes.map((node) => [node.key, 'value' in node && node.value]))
  return { tick, run, value: decisive === undefined ? values : { winner: decisive.key, value: values[decisive.key] } }
}

async function checkCombinations(scene: StepsScene, dice: Dice, reach: Reach): Promise<void> {
  const { client, queue, simulation, work } = scene
  const branches = new Map<string, EnclosingBranches>()
  const roots = Array.from({ length: JOBS }, (_, i) =>
    drawNode({ dice, reach, scene, branches }, `${i}`, [], [1, 2, 3, 4]),
  )
  const seen = roots.map((): Outcome[] => [])
  const startMs = simulation.nowMs
  const handle = async (job: Job<unknown>): Promise<void> => {
    const index = job.value as number
    const outcome = await (roots[index] as Node).run(job).then(
      (value) => ({ value }),
      (error: unknown) => ({ error: messageOf(error).replace(/.*thrown by /s, '') }),
    )
    const tick = await job.step('decided', () => Math.round((simulation.nowMs - startMs) / TICK_MS))
    seen[index]?.push({ tick, ...outcome })
    await job.sleep('until a replay', 10_000)
    await job.sleep('until the end of the test', '1d')
  }
  work(handle, { concurrency: JOBS })
  for (const index of roots.keys()) await queue.push(index)
  await simulation.sleep(5 * TICK_MS + 11_000)

  assert.deepEqual(
    seen,
    roots.map(({ run: _run, ...outcome }) => [outcome, outcome]),
  )
  assert.equal(await client.queue('children').size(), 0, 'a map that loses cancels its children')
  for (const { key, value } of await recordsOf(client, 'q').steps.scan().all()) {
    const expected = branches.get(key.slice(key.indexOf('/') + 1))
    if (expected !== undefined) assert.deepEqual(value.branch ?? [], expected)
  }
}

test('the first branch decides a race and the first failure an all, also in a replay', async () => {
  const reaches = ['race returns', 'race fails', 'all returns', 'all fails']
  await checkCases({ word: 'steps/combinators.test', count: 1, reaches }, async (dice, reach) =>
    runScene(async (scene) => checkCombinations(stepsSceneOf(scene), dice, reach), {}, { asyncContext }),
  )
})

test('a branch whose outcome is delivered before the decision starts wins, unless a deploy has added the race', async () => {
  await checkCases({ word: 'steps/combinators.test', count: 30 }, async (dice) => {
    const isInserted = dice.chance(0.5)
    /** How many outcomes the handler has got when each branch returns. */
    const counts = dice.list(3, 3, () => dice.between(0, 2)).toSorted((a, b) => a - b)
    const [branches, resolvers] = [[] as Branch[], [] as (() => void)[]]
    const body = async (): Promise<void> => new Promise((resolve) => void resolvers.push(resolve))
    let [deliveries, start] = [0, (): unknown => assert.fail('no decision was asked for')]
    const host: CombinationHost = {
      journal: { get() {}, replay: { expected: () => (isInserted ? 0 : undefined), isResumed: () => false } } as never,
      name: 'race',
      parent: undefined,
      enter: (branch, run) => (branches.push(branch), run()),
      deliveries: () => deliveries,
      interrupt: () => ({ names: [], returned: Promise.resolve() }),
      cleanUp() {},
      decide: async (onStart) => new Promise(() => (start = onStart)),
    }
    void combine(host, planCombination('race', { a: body, b: body, c: body }))
    for (const [i, count] of counts.entries()) {
      deliveries = count
      resolvers[i]?.()
      await setImmediate()
    }
    start()
    const winner = isInserted ? 0 : counts.indexOf(deliveries)
    assert.deepEqual(
      branches.map(({ status }) => status),
      counts.map((_, i) => (i === winner ? 'open' : 'ended')),
    )
  })
})
