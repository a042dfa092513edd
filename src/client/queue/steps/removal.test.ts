/** What a cancellation and the sweep must delete, and what they must spare, in random populations of runs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { text } from '../../../platform/base/index.ts'
import { asyncContext } from '../../../platform/world/node/index.ts'
import { codecs, createSignals, type Client, type Job } from '../../index.ts'
import { runScene, type Scene } from '../../simulated.testkit.ts'
import { recordsOf } from '../key-layout.ts'
import { childPrefix, markPushTime, runName } from './format.ts'
import { Sweeper } from './sweep.ts'

const word = 'steps/removal'

async function keysOf(client: Client, pattern: RegExp): Promise<readonly string[]> {
  const { kvs } = await client.range({ prefix: 'q', keysOnly: true })
  return kvs.map(({ key }) => text(key)).filter((key) => pattern.test(key))
}

const QUEUES = ['q1', 'q2'] as const

/** A job with a map in each queue. One that `dies` leaves them unfinished. */
type Tree = { readonly fate: 'sleeps' | 'completes' | 'dies' | 'works'; readonly maps: readonly (readonly Tree[])[] }

function drawTree(dice: Dice, depth: number): Tree {
  if (depth === 0) return { fate: dice.deal('sleeps', 'completes', 'dies', 'works'), maps: [] }
  const below = (i: number): Tree => drawTree(dice, i === 0 ? depth - 1 : 0)
  return {
    fate: depth === 2 ? 'sleeps' : dice.deal('sleeps', 'dies'),
    maps: QUEUES.map(() => dice.list(depth, 2, below)),
  }
}

async function checkCancellation({ clients: [ann, bob], simulation }: Scene, dice: Dice): Promise<void> {
  const handle = async (job: Job<Tree>): Promise<string> => {
    const { fate, maps } = job.value
    const own = job.step('own', async (step) => {
      if (fate === 'works') await new Promise((resolve) => step.signal.addEventListener('abort', resolve))
      if (fate === 'dies') await simulation.sleep(100).then(() => step.fail('broken', { final: true }))
    })
    await Promise.all([own, ...maps.map(async (trees, i) => job.map(`map${i}`, ann.queue(`q${i + 1}`), trees))])
    if (fate === 'sleeps') await job.sleep('rest', '1d')
    return 'done'
  }
  for (const name of QUEUES) ann.queue<Tree>(name).work(handle, { concurrency: 32, onError() {} })
  const queue = bob.queue<Tree>('q1')
  const stored = async (): Promise<readonly string[]> => keysOf(bob, /^q\d\/(?:about|claims|steps|workflows|results)\//)
  const grow = async (id: string, tree: Tree): Promise<void> => {
    await queue.push(tree, { id })
    await simulation.sleep(1_500)
  }
  await grow('bystander', { fate: 'sleeps', maps: [[{ fate: 'completes', maps: [] }], [{ fate: 'sleeps', maps: [] }]] })
  const spared = await stored()
  await grow('victim', drawTree(dice, 2))

  // The next call continues where an interrupted one has stopped.
  const interruption = new AbortController()
  const interruptedMs = dice.deal(Infinity, 4, 8)
  if (interruptedMs < Infinity) void simulation.sleep(interruptedMs).then(() => interruption.abort())
  const cancel = async (signal?: AbortSignal) => queue.cancel('victim', { force: true, ...(signal && { signal }) })
  assert.equal(await cancel(interruption.signal).catch(async () => cancel()), true)

  const reasons = await Promise.all(QUEUES.map(async (name) => recordsOf(bob, name).why.scan().all()))
  const deadRuns = reasons.flat().map(({ value }) => String(value.run))
  const left = await stored()
  const isOfDeadJob = (key: string): boolean => deadRuns.includes(key.split('/')[2] as string)
  assert.deepEqual(
    left.filter((key) => !isOfDeadJob(key)),
    spared,
  )
  for (const run of deadRuns)
    assert.ok(
      left.some((key) => key.endsWith(`/workflows/${run}`)),
      'a dead job keeps its run',
    )
}

test('a cancellation removes all descendants but the dead, and nothing else', async () => {
  await checkCases({ word, count: 1 }, async (dice) => {
    for (let trees = 0; trees < 2; trees++)
      await runScene(async (scene) => checkCancellation(scene, dice), {}, { asyncContext })
  })
})

/** More than one page of the sweep. */
const RUNS = 135
const SPEED_UP = 100

/** How a job's metadata names its run. An older client keeps only the push time. */
function drawOwner(dice: Dice, id: string, header: { readonly run: string; readonly pushedMs: number }) {
  const [section, suffix] = dice.deal('about/', 'why/', 'about/ ~7', 'why/ ~7').split(' ')
  const form = dice.deal('run', 'push time', 'damaged')
  const value = { run: JSON.stringify(header), 'push time': `{"pushedMs":${header.pushedMs}}`, damaged: '{' }[form]
  return { key: `${section}${id}${suffix ?? ''}`, value }
}

function drawRun(dice: Dice, index: number) {
  const id = `job-${index}`
  const [run, otherRun] = [1, 2].map((byte) => runName(id, new Uint8Array(12).fill(byte))) as [string, string]
  const header = { id, pushedMs: markPushTime(index, dice.fraction()), childQueues: ['q2', 'q3'] }
  const keys = new Map([
    [`workflows/${run}`, JSON.stringify(header)],
    [`steps/${run}/one`, '{}'],
  ])
  if (index >= 50) return { run, fate: 'plain', keys: keys.set(`about/${id}`, JSON.stringify({ run })) }
  const fate = dice.deal(
    'owned',
    'owned',
    'owned',
    'orphan',
    'orphan',
    'foreign',
    'returns early',
    'rewritten late',
    'returns late',
    'returns late',
  )
  const owner = drawOwner(dice, id, { run, pushedMs: header.pushedMs })
  if (fate === 'owned') keys.set(owner.key, owner.value)
  if (fate === 'foreign')
    keys.set(`workflows/${run}`, JSON.stringify({ ...header, ...dice.deal({ id: 'x' }, { pushedMs: 5 }) }))
  // A later job has the id, with a run of its own or without one.
  const successor = dice.deal('none', 'with a run', 'without')
  if (fate === 'orphan' && successor !== 'none')
    keys.set(owner.key, JSON.stringify(successor === 'without' ? { pushedMs: index } : { ...header, run: otherRun }))
  return { run, fate, keys, owner }
}

async function checkSweep({ clients: [ann, bob], simulation }: Scene, dice: Dice, reach: Reach): Promise<void> {
  const runs = Array.from({ length: RUNS }, (_, i) => drawRun(dice, i))
  const all = bob.with({ codec: codecs.text })
  const resultsOf = (run: string): string[] => ['q2', 'q3'].map((name) => `${name}/results/${childPrefix(run, 'map')}0`)
  const puts = runs.flatMap(({ run, fate, keys }) => [
    ...Array.from(keys, ([key, value]) => all.op.put(`q/${key}`, value)),
    ...(fate === 'plain' ? [] : resultsOf(run).map((key) => all.op.put(key, '{}'))),
  ])
  while (puts.length > 0)
    await bob
      .txn()
      .do(...puts.splice(0, 128))
      .commit()
  const swept = /\/(?:steps|workflows|results)\//
  const before = await keysOf(bob, swept)

  const restore = async ({ run, fate, keys, owner }: (typeof runs)[number]): Promise<unknown> => {
    reach(fate)
    // An undo restores a run's steps and header before its job.
    if (fate === 'rewritten late') return all.put(`q/workflows/${run}`, String(keys.get(`workflows/${run}`)))
    return owner && all.put(`q/${owner.key}`, owner.value)
  }
  const records = recordsOf(ann, 'q')
  // The sweep reads the header again after its last check, and before its commit.
  const getMany: typeof records.workflows.getMany = async (names, options) => {
    for (const one of runs) if (one.fate.endsWith('late') && names.includes(one.run)) await restore(one)
    return records.workflows.getMany(names, options)
  }
  const { world } = simulation.process('ann')
  const clock = {
    ...world.clock,
    monotonicMs: () => SPEED_UP * world.clock.monotonicMs(),
    setTimer: (delayMs: number, callback: () => void) => world.clock.setTimer(delayMs / SPEED_UP, callback),
  }
  const host = {
    client: ann,
    records: { ...records, workflows: { ...records.workflows, getMany } },
    world: { ...world, clock, signals: createSignals() },
  }
  const leave = new Sweeper(host as unknown as ConstructorParameters<typeof Sweeper>[0]).join(
    new AbortController().signal,
  )
  await simulation.sleep(55_000 / SPEED_UP)
  assert.deepEqual(await keysOf(bob, swept), before, 'the first sighting deletes nothing')
  await Promise.all(runs.filter(({ fate }) => fate === 'returns early').map(restore))
  await simulation.sleep(40_000 / SPEED_UP)
  leave()

  const orphans = runs.filter(({ fate }) => fate === 'orphan')
  assert.deepEqual(
    await keysOf(bob, swept),
    before.filter((key) => !orphans.some(({ run }) => key.includes(run))),
  )
}

test('the sweep deletes a run only if no job names it, even at the last moment', async () => {
  await checkCases(
    { word, count: 1, reaches: ['returns early', 'returns late', 'rewritten late'] },
    async (dice, reach) => runScene(async (scene) => checkSweep(scene, dice, reach)),
  )
})
