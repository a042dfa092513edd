/**
 * Runs random workflows while their workers are away, retries each from a random step, and runs them again from a backup.
 * For events that stay true, a late worker must have the effects of a prompt one (STEP-20), a retry must repeat only what
 * depends on its step (STEP-40), and a restore must repeat the idempotency keys (STEP-10).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { asyncContext } from '../../../platform/world/node/index.ts'
import type { Client, Job, Operation, Tx, Worker } from '../../index.ts'
import { runScene, type Scene } from '../../simulated.testkit.ts'
import { dependentSteps, drawTimetable, promptSteps, waitsIn } from './timetables.testkit.ts'
import type { TimedWait, Timetable } from './timetables.testkit.ts'

const WORKFLOWS = 16
const SLOT_MS = 10_000
const STEP_MS = 50
/** The steps of each job after its timetable: one in `finally`, and one after `job.continue`. */
const LAST_STEPS = ['released', 'continued'] as const

type Order = { readonly index: number; readonly isContinued?: boolean }

class Trial {
  readonly timetables: readonly Timetable[]
  /** The idempotency keys of the bodies that have run, by `INDEX/STEP`. */
  readonly keys = new Map<string, string[]>()
  isRepaired = false
  readonly #scene: Scene
  readonly #client: Client
  readonly #startMs: number

  constructor(scene: Scene, dice: Dice) {
    this.timetables = Array.from({ length: WORKFLOWS }, () => drawTimetable(dice))
    this.#scene = scene
    this.#client = scene.clients[0]
    this.#startMs = scene.simulation.process('clock').world.clock.wallMs()
  }

  work(): Worker {
    const options = { concurrency: WORKFLOWS, onError: () => undefined }
    return this.#client.queue<Order>('q').work(async (job) => this.#handle(job), options)
  }

  /** The writes of a slot. It also touches the records of earlier events, which must not make those any later. */
  eventsOf(index: number, slot: number): readonly Operation<unknown>[] {
    const { op } = this.#client.with({ prefix: `events/${index}/` })
    return waitsIn(this.timetables[index] as Timetable).flatMap(({ name, kind, slot: own }): Operation<unknown>[] => {
      if (kind === 'changed') return [op.put(name, { isDone: slot >= own, slot })]
      if (kind === 'deleted' && slot === 0) return [op.put(name, {})]
      if (kind === 'timer' || slot !== own) return []
      return [kind === 'deleted' ? op.delete(name) : op.put(name, { isDone: true })]
    })
  }

  /** Each step's name, as often as it has committed. */
  async commitsOf(index: number): Promise<readonly string[]> {
    const effects = await this.#client
      .with({ prefix: `effects/${index}/` })
      .scan()
      .all()
    return effects.flatMap(({ key, version }) => Array.from({ length: version }, () => key))
  }

  async #handle(job: Job<Order>): Promise<unknown> {
    const { index, isContinued } = job.value
    if (isContinued === true) return this.#step(job, 'continued', 'n0')
    await this.#run(job, this.timetables[index] as Timetable)
    if (!this.isRepaired) return job.fail('broken', { final: true })
    try {
      return job.continue({ index, isContinued: true })
    } finally {
      await this.#step(job, 'released')
    }
  }

  async #run(job: Job<Order>, node: Timetable): Promise<unknown> {
    if (node.type === 'step') return this.#step(job, node.name)
    if (node.type === 'wait') return this.#wait(job, node)
    const branches = node.parts.map((part) => async () => this.#run(job, part))
    if (node.type === 'all') return job.all(node.name, branches)
    if (node.type === 'race') return job.race(node.name, Object.fromEntries(branches.entries()))
    for (const branch of branches) await branch()
    return undefined
  }

  async #step(job: Job<Order>, effect: string, name = effect): Promise<void> {
    const key = `${job.value.index}/${effect}`
    await job.step(name, async (step) => {
      this.keys.set(key, [...(this.keys.get(key) ?? []), step.idempotencyKey])
      await this.#scene.simulation.sleep(STEP_MS)
      return step.transact((tx) => tx.do(this.#client.with({ prefix: 'effects/' }).op.put(key, true)))
    })
  }

  async #wait(job: Job<Order>, { name, kind, slot }: TimedWait): Promise<unknown> {
    if (kind === 'timer') return job.sleepUntil(name, this.#startMs + slot * SLOT_MS)
    const events = this.#client.with<{ readonly isDone?: boolean }>({ prefix: `events/${job.value.index}/` })
    const check = async (tx: Tx): Promise<true | undefined> => {
      const event = await tx.get(events, name)
      if (kind === 'consumed') tx.do(events.op.delete(name))
      return (kind === 'deleted' ? event === undefined : event?.isDone === true) || undefined
    }
    return job.waitFor(name, check, { timeout: '1d' })
  }
}

async function checkTrial(scene: Scene, dice: Dice): Promise<void> {
  const { simulation } = scene
  const [, client] = scene.clients
  const queue = client.queue<Order>('q')
  const startMs = simulation.nowMs
  const trial = new Trial(scene, dice)
  const { timetables } = trial
  const ids: string[] = []
  const send = async (slot: number): Promise<unknown> =>
    Promise.all(
      ids.map(async (id, i) =>
        client
          .txn()
          .do(...trial.eventsOf(i, slot), queue.op.wake(id))
          .commit(),
      ),
    )
  const expect = async (title: string, expected: (timetable: Timetable, i: number) => readonly string[]) => {
    await simulation.sleep(3 * SLOT_MS)
    for (const [i, timetable] of timetables.entries()) {
      const [committed, due] = [(await trial.commitsOf(i)).toSorted().join(), expected(timetable, i).toSorted().join()]
      assert.ok(committed === due, `${title}: ${committed} instead of ${due} in ${JSON.stringify(timetable)}`)
    }
  }

  for (const index of timetables.keys())
    ids.push(await queue.push({ index }, dice.pick({}, { id: `w${index}` }, { priority: 1 }, { delayMs: 1 })))
  await send(0)
  const backup = (await client.range({ prefix: 'q/' })).kvs
  let worker: Worker | undefined = trial.work()
  const lastSlot = Math.max(...timetables.flatMap(waitsIn).map(({ slot }) => slot))
  for (let slot = 1; slot <= lastSlot; slot++) {
    await simulation.sleep(startMs + (slot - 0.5) * SLOT_MS - simulation.nowMs)
    if (dice.chance(0.3)) worker ??= trial.work()
    // It may be stopped in the middle of catching up.
    await simulation.sleep(dice.pick(0, 100, 300, 3_000))
    if (dice.chance(0.7)) worker = await worker?.stop().then(() => undefined)
    await simulation.sleep(startMs + slot * SLOT_MS - simulation.nowMs)
    await send(slot)
  }
  await simulation.sleep(SLOT_MS)
  worker ??= trial.work()
  await expect('a late worker', (timetable) => promptSteps(timetable))

  trial.isRepaired = true
  const froms = timetables.map((timetable) => dice.pick(...promptSteps(timetable, true)))
  const firstKeys = new Map(Array.from(trial.keys, ([step, [key]]) => [step, key]))
  for (const [i, id] of ids.entries()) await queue.dead.retry(id, { from: froms[i] as string })
  await expect('a retry', (timetable, i) => [
    ...promptSteps(timetable),
    ...dependentSteps(timetable, froms[i] as string),
    ...LAST_STEPS,
  ])
  const allKeys = [...trial.keys.values()].flat()
  assert.equal(new Set(allKeys).size, allKeys.length, 'two bodies share an idempotency key')

  await worker.stop()
  trial.keys.clear()
  await client.deleteRange({ prefix: 'q/' })
  for (const { key, value } of backup) await client.put(key, value)
  worker = trial.work()
  await simulation.sleep(3 * SLOT_MS)
  await worker.stop()
  assert.ok(trial.keys.size >= WORKFLOWS, 'the restored jobs do not run')
  for (const [step, [key]] of trial.keys) assert.equal(key, firstKeys.get(step) ?? key, `a restore: the key of ${step}`)
}

test('late workers, retries and restores have the effects of a prompt worker', async () => {
  await checkCases({ word: 'event-time', count: 4, reaches: [] }, async (dice) =>
    runScene(async (scene) => checkTrial(scene, dice), {}, { asyncContext }),
  )
})
