/** Random calls of a workflow. Each comes with what the manual promises for it: its events, their times, and its value. */
import assert from 'node:assert/strict'
import type { Dice, Reach } from '../../../platform/base/cases.testkit.ts'
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { StepError, type Job, type Operation, type PushOptions, type StepContext, type Tx } from '../../index.ts'
import { recordsOf } from '../key-layout.ts'
import { Interruption } from './journal.ts'
import type { StepsScene } from './steps.testkit.ts'

/** `afterMs` counts from the job's previous event. */
export type Event = { readonly text: string; readonly afterMs: number }
export type Child = { readonly key: string; readonly ms: number; readonly fails: boolean }

export type Context = {
  readonly scene: StepsScene
  readonly dice: Dice
  readonly reach: Reach
  readonly id: string
  readonly name: string
  readonly note: (text: string) => void
  /** By job and step. */
  readonly idempotencyKeys: Map<string, string>
}

export type ModelCall = {
  readonly run: (job: Job<unknown>) => Promise<unknown>
  readonly events: readonly Event[]
  /** From its last event, or else from its start, until the handler has the value. */
  readonly lastsMs: number
  readonly value: unknown
  /** The keys of `scene.data` that are written exactly once. */
  readonly writes: readonly string[]
}

export const JOB_ATTEMPTS = 3
export const CHILD_QUEUES = ['left', 'right'] as const
const LOSSES = ['loses its claim', 'loses its header', 'loses its record'] as const
const TIME_LIMIT_MS = 1_200
const CHOSEN_DELAY_MS = 700
const REPAIR_MS = 300
const HEADER_WAIT_MS = 1_000

/** Runs `effect` only in the first attempt that gets here. */
function once(effect: () => unknown): () => void {
  let isDone = false
  return () => {
    if (isDone) return
    isDone = true
    effect()
  }
}

/** The first commit with this operation is applied, but rejects. */
function failingAfterCommit<R>(operation: Operation<R>, fail: () => void): Operation<R> {
  return { ...operation, read: (response) => (fail(), operation.read(response)) }
}

const loseResponse = (): never => {
  throw new SkeinError(failure('outcome-unknown', 'the response was lost'))
}

/** After each, the step's commit must fail, and its body run again. */
type Loss = (typeof LOSSES)[number]
type Mishap = 'throws' | 'delays' | 'gives up' | 'hangs' | Loss
type Policy = { readonly attempts?: number; readonly backoffMs: number; readonly backoffFactor: number }

/** A step whose failure is not handled kills its job, and starts afresh when that is retried. */
function expectStep(name: string, mishaps: readonly Mishap[], policy: Policy, isHandled: boolean) {
  const { attempts = JOB_ATTEMPTS, backoffMs, backoffFactor } = policy
  const events: Event[] = []
  let [attempt, afterMs] = [1, 0]
  for (const mishap of mishaps) {
    events.push({ text: `${name} attempt ${attempt}`, afterMs })
    afterMs = mishap === 'hangs' ? TIME_LIMIT_MS : 0
    if (mishap === 'loses its header') afterMs = HEADER_WAIT_MS
    if (LOSSES.includes(mishap as Loss)) continue
    const isLast = mishap === 'gives up' || attempt === attempts
    if (isLast && isHandled)
      return { events, lastsMs: afterMs, value: `failed: ${mishap === 'hangs' ? 'timed-out' : mishap}` }
    const retryMs = mishap === 'delays' ? CHOSEN_DELAY_MS : backoffMs * backoffFactor ** (attempt - 1)
    afterMs += isLast ? REPAIR_MS : retryMs
    attempt = isLast ? 1 : attempt + 1
  }
  return { events: [...events, { text: `${name} attempt ${attempt}`, afterMs }], lastsMs: 0, value: name }
}

/** As an expired lease or an undo does. */
async function interfere({ client, simulation }: StepsScene, loss: Loss, id: string, name: string): Promise<unknown> {
  if (loss === 'loses its claim') return client.delete(`q/claims/${id}`)
  const { about, steps, workflows } = recordsOf(client, 'q')
  const { run = '' } = (await about.get(id))?.value ?? {}
  const key = `${run}/${name}`
  if (loss === 'loses its record')
    return steps.put(
      key,
      (await steps.get(key))?.value ?? { kind: 'step', state: 'running', startedMs: 0, hasKeyPrefix: true },
    )
  const { value: header } = (await workflows.get(run)) ?? assert.fail()
  void simulation.sleep(REPAIR_MS).then(async () => workflows.put(run, header))
  return workflows.delete(run)
}

function drawStep({ scene, dice, reach, id, name, note, idempotencyKeys }: Context): ModelCall {
  const { client, data, queue, simulation } = scene
  const mishaps = dice.list(0, 4, (): Mishap => dice.deal('throws', 'throws', 'throws', 'delays', 'gives up', 'hangs'))
  if (dice.chance(0.5)) mishaps.splice(dice.between(0, Math.min(1, mishaps.length)), 0, dice.deal(...LOSSES))
  const policy = {
    ...dice.pick({}, { attempts: 2 }, { attempts: 4 }),
    ...dice.pick({ backoffMs: 400, backoffFactor: 2 }, { backoffMs: 5_500, backoffFactor: 1 }),
  }
  const [isHandled, isTransacted, losesResponse] = [dice.chance(0.4), dice.chance(0.6), dice.chance(0.5)]
  const expected = expectStep(name, mishaps, policy, isHandled)
  const key = `${id}/${name}`
  const onCommitted = once(() => losesResponse && loseResponse())
  const body = async (step: StepContext): Promise<string> => {
    note(`${name} attempt ${step.attempt}`)
    assert.equal(step.idempotencyKey, idempotencyKeys.get(key) ?? step.idempotencyKey)
    idempotencyKeys.set(key, step.idempotencyKey)
    const mishap = mishaps.shift()
    const error = Object.assign(new Error('broken'), { code: mishap })
    reach(mishap ?? 'succeeds')
    if (mishap === 'delays') step.fail(error, { delayMs: CHOSEN_DELAY_MS })
    if (mishap === 'gives up') step.fail(error, { final: true })
    if (mishap === 'hangs') await new Promise((resolve) => step.signal.addEventListener('abort', resolve))
    if (LOSSES.includes(mishap as Loss)) await interfere(scene, mishap as Loss, id, name)
    if (!isTransacted) return mishap === 'throws' ? Promise.reject(error) : name
    return step.transact((tx) => {
      // The response of a plain put is not read.
      const put = client.txn().if(data.when('never').missing()).do(data.op.put(key, 1)).nested()
      tx.do(failingAfterCommit(put, onCommitted))
      if (mishap === 'throws') throw error
      return name
    })
  }
  const run = async (job: Job<unknown>): Promise<unknown> =>
    job.step(name, body, { ...policy, timeLimitMs: TIME_LIMIT_MS }).catch((error: unknown) => {
      assert.ok(error instanceof StepError)
      reach(isHandled ? 'handled' : 'dead')
      if (isHandled) return `failed: ${error.code}`
      void simulation.sleep(REPAIR_MS).then(async () => queue.dead.retry(id))
      throw error
    })
  return { ...expected, run, writes: isTransacted && expected.value === name ? [key] : [] }
}

/** Returns the given time in the first attempt. A replay may compute another, but the stored deadline counts. */
function changingInReplays(ms: number): () => number {
  let calls = 0
  return () => (calls++ === 0 ? ms : 2 * ms)
}

/** Only `promote` ends a timer early, and only the first of several. The second is a sleep or a step's backoff. */
function drawTimers({ scene: { client, queue, simulation }, dice, reach, id, name, note }: Context): ModelCall {
  const nudge = dice.deal('none', 'wake', 'promote')
  const [nudgeMs, firstMs, secondMs] = [1_200, nudge === 'none' ? dice.pick(0, 600, 2_000) : 2_000, 6_500]
  const start = once(async () => {
    await simulation.sleep(nudgeMs)
    reach(`sleep and ${nudge}`)
    if (nudge === 'wake') await client.txn().do(queue.op.wake(id)).commit()
    if (nudge === 'promote') await queue.promote(id)
  })
  const onFirst = once(() => note(`${name} first`))
  const [isReversed, isBackoff, sleepMs] = [
    dice.chance(0.5),
    dice.deal('backoff', 'sleep') === 'backoff',
    changingInReplays(secondMs),
  ]
  const failOnce = (step: StepContext): unknown => step.attempt > 1 || step.fail('busy', { delayMs: secondMs })
  const run = async (job: Job<unknown>): Promise<void> => {
    start()
    const timers = [
      async () => job.sleep(`${name}a`, firstMs).then(onFirst),
      async () => (isBackoff ? job.step(`${name}b`, failOnce) : job.sleep(`${name}b`, sleepMs())),
    ]
    await Promise.all((isReversed ? timers.toReversed() : timers).map(async (timer) => timer()))
  }
  const afterMs = nudge === 'promote' ? nudgeMs : firstMs
  return {
    run,
    events: [{ text: `${name} first`, afterMs }],
    lastsMs: secondMs - afterMs,
    value: undefined,
    writes: [],
  }
}

/** A nudge without the event neither ends a wait nor extends it. Only the check that finds the event writes. */
function drawWait({ scene: { client, data, queue, simulation }, dice, reach, id, name }: Context): ModelCall {
  const [nudgeMs, eventMs, everyMs, timeoutMs] = [600, 1_400, 2_000, 3_000]
  const [how, nudges, value] = [
    dice.deal('woken', 'polled', 'unnoticed', 'late'),
    dice.chance(0.5),
    dice.deal(0, '', 'event'),
  ]
  const [event, key] = [`${id}/${name}/event`, `${id}/${name}`]
  const polls = how === 'polled' || how === 'late'
  const start = once(async () => {
    await simulation.sleep(nudgeMs)
    if (nudges && !polls) await client.txn().do(queue.op.wake(id)).commit()
    await simulation.sleep((how === 'late' ? timeoutMs + 400 : eventMs) - nudgeMs)
    const wake = how === 'woken' ? [queue.op.wake(id)] : []
    await client
      .txn()
      .do(data.op.put(event, value), ...wake)
      .commit()
    reach(`event ${how}`)
  })
  let checks = 0
  const consume = async (tx: Tx): Promise<unknown> => {
    // Only consecutive errors use up a check's attempts.
    if (how === 'late' && checks++ % 2 === 0) throw new Error('flaky')
    const found = await tx.get(data, event)
    tx.do(data.op.put(key, 1), data.op.delete(event))
    return found ?? null
  }
  const timeout = changingInReplays(timeoutMs)
  const run = async (job: Job<unknown>): Promise<unknown> => {
    start()
    const found = await job.waitFor(name, consume, { timeoutMs: timeout(), ...(polls && { everyMs }) })
    // The replay after this sleep could find the late event.
    if (how === 'late') await job.sleep(`${name} again`, 1_500)
    return found
  }
  const lastsMs = { woken: eventMs, polled: everyMs, unnoticed: timeoutMs, late: timeoutMs + 1_500 }[how]
  return {
    run,
    events: [],
    lastsMs,
    ...(how === 'late' ? { value: undefined, writes: [event] } : { value, writes: [key] }),
  }
}

/** The attempt may end after the first checkpoint, which has only some of a large map's children. */
export function drawMap(
  { scene, dice, reach, id, name }: Context,
  count: number = dice.deal(0, 2, 3, 3, 3),
): ModelCall {
  const children = Array.from({ length: count }, (_, i): Child => {
    return {
      key: `${id}/${name}/${i}`,
      ms: count > 3 ? 0 : dice.pick(0, 500, 1_000),
      fails: dice.chance(1 / (count + 1)),
    }
  })
  const queue = scene.client.queue<Child>(dice.deal(...CHILD_QUEUES))
  const mishap = count > 3 || count === 0 ? 'interrupted' : dice.deal('interrupted', 'resent')
  const onCommitted = once(() => {
    reach(`map ${mishap}`)
    if (mishap === 'interrupted') throw new Interruption()
    loseResponse()
  })
  const push = (child: Child, options?: PushOptions): Operation<string> =>
    failingAfterCommit(queue.op.push(child, options), onCommitted)
  return {
    run: async (job) => job.map(name, { ...queue, op: { push } }, children, { attempts: 1 }),
    events: [],
    lastsMs: Math.max(0, ...children.map(({ ms }) => ms)),
    value: children.map(({ key, fails }) => (fails ? { error: key } : { result: key })),
    writes: children.map(({ key }) => key),
  }
}

/** An error outside the steps costs an attempt of the job, which each finished step gives back. */
export function drawCrashes({ dice, name, note }: Context, stepsBefore = 1): ModelCall {
  const rounds = dice.list(1, JOB_ATTEMPTS + 1, (round) => {
    const names = Array.from({ length: round === 0 ? stepsBefore : 1 }, (_, i) => `${name}.${round}.${i}`)
    return { names, crash: once(() => assert.fail('the handler has crashed')) }
  })
  const run = async (job: Job<unknown>): Promise<void> => {
    for (const { names, crash } of rounds) {
      for (const one of names) await job.step(one, () => note(one))
      crash()
    }
  }
  const events = rounds.flatMap(({ names }) => names.map((text) => ({ text, afterMs: 0 })))
  return { run, events, lastsMs: 0, value: undefined, writes: [] }
}

/** The first branch to end decides a race, and the first to fail an `all`. The others commit nothing more. */
function drawCombination({ scene: { data }, dice, reach, id, name }: Context): ModelCall {
  const [kind, fails] = [dice.deal('race', 'all'), dice.deal(true, false, false)]
  const delaysMs: readonly number[] = dice.pick([500, 1_500], [1_500, 500], [2_500, 1_500])
  const first = delaysMs.indexOf(Math.min(...delaysMs))
  const run = async (job: Job<unknown>): Promise<unknown> => {
    const branches = delaysMs.map((ms, i) => async () => {
      await job.sleep(`${name}.${i}.sleep`, ms)
      return job.step(`${name}.${i}`, async (step) => {
        if (fails && i === first) step.fail('broken', { final: true })
        return step.transact((tx) => (tx.do(data.op.put(`${id}/${name}.${i}`, 1)), i))
      })
    })
    reach(kind)
    const decided = kind === 'all' ? job.all(name, branches) : job.race(name, Object.fromEntries(branches.entries()))
    return decided.catch((error: unknown) => (error instanceof StepError ? error.step : Promise.reject(error)))
  }
  if (fails) return { run, events: [], lastsMs: Math.min(...delaysMs), value: `${name}.${first}`, writes: [] }
  const finished = kind === 'all' ? [0, 1] : [first]
  return {
    run,
    events: [],
    lastsMs: Math.max(...finished.map((i) => Number(delaysMs[i]))),
    value: kind === 'all' ? finished : { winner: String(first), value: first },
    writes: finished.map((i) => `${id}/${name}.${i}`),
  }
}

const CALLS = [drawStep, drawStep, drawStep, drawTimers, drawWait, drawMap, drawCombination]

export const drawCall = (context: Context): ModelCall => context.dice.deal(...CALLS, ...CALLS, drawCrashes)(context)
