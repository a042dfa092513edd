/** The order in which an open run acts during replays and races. `run.test.ts` covers its endings. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import type { Occurrence } from './event-clock.ts'
import { isDecision, type StepKind } from './format.ts'
import { OPEN, transition, type RunEffect, type RunEvent } from './run.ts'

type Call = {
  readonly name: string
  readonly kind: StepKind
  readonly isResumed: boolean
  phase: 'queued' | 'running' | 'proposed' | 'waiting' | 'short' | 'decided'
  dueMs: number
  order?: number | undefined
  occurrence?: Occurrence | undefined
  /** The calls that have blocked since its proposal. */
  misses: string[]
  isWork?: boolean
}

const isEarly = ({ occurrence }: Call): boolean => occurrence?.eventMs === 1

const lowest = (calls: readonly Call[], rankOf: (call: Call) => number): Call[] =>
  calls.toSorted((a, b) => rankOf(a) - rankOf(b))

function expectedPermit(active: readonly Call[]): Call | undefined {
  const proposed = active.filter(({ phase }) => phase === 'proposed')
  if (active.some(isDecision)) return proposed.find(isDecision)
  const timers = proposed.filter(({ occurrence }) => occurrence?.revision === 0)
  const events = proposed.filter(({ occurrence }) => Number(occurrence?.revision) > 0)
  const oldest = lowest(events, ({ occurrence }) => Number(occurrence?.revision)).slice(0, 1)
  const [event] = lowest([...timers, ...oldest], ({ occurrence }) => Number(occurrence?.atMs))
  const checks = active.filter(({ kind, phase }) => kind !== 'step' && (phase === 'queued' || phase === 'running'))
  const isFirst = checks.every(({ name }) => (event?.misses ?? []).filter((miss) => miss === name).length >= 2)
  return proposed.find(({ occurrence }) => occurrence === undefined) ?? (isFirst ? event : undefined)
}

/** The rules of docs/internals/steps.md, first things first. */
function expectedTurn(calls: readonly Call[], expected: number | undefined): readonly string[] {
  const [outcome] = lowest(
    calls.filter(({ order }) => Number(order) <= (expected ?? Infinity)),
    ({ order }) => Number(order),
  )
  if (outcome !== undefined) return [`deliver ${outcome.name}`]
  const active = calls.filter(({ phase, isResumed }) => phase !== 'decided' && (expected === undefined || !isResumed))
  const queued = lowest(
    active.filter(({ phase }) => phase === 'queued'),
    ({ dueMs }) => dueMs,
  )
  const starting = queued.some(isDecision) ? queued.filter(isDecision).slice(0, 1) : queued
  if (starting.length > 0) return starting.map(({ name }) => `start ${name}`)
  const permitted = expectedPermit(active)
  const isWorking = active.some(({ kind, phase, isWork }) => kind === 'step' && (phase === 'running' || isWork))
  if (permitted !== undefined && !(isEarly(permitted) && isWorking)) return [`permit ${permitted.name}`]
  if (calls.length === 0 || calls.some(({ phase }) => phase === 'running')) return []
  if (calls.some(({ phase }) => phase === 'short')) return ['rest']
  return [active.length < calls.length ? 'gap' : 'end']
}

class Harness {
  calls: Call[] = []
  #state = OPEN
  #count = 0
  readonly #dice: Dice

  constructor(dice: Dice) {
    this.#dice = dice
  }

  isEnded(): boolean {
    return this.#state.status.type === 'ended'
  }

  call(isReplaying: boolean): void {
    const dice = this.#dice
    const kind = dice.pick('step', 'sleep', 'waitFor', 'waitFor', 'waitFor', dice.pick('map', 'race', 'all'))
    const order = isReplaying && dice.chance(0.3) ? 10 * dice.fraction() : undefined
    const called = { name: String(this.#count++), kind, order, dueMs: dice.between(0, 9), isResumed: dice.chance(0.3) }
    this.calls.push({ ...called, phase: order === undefined ? 'queued' : 'decided', misses: [] })
    this.#send({ type: 'called', ...called })
  }

  /** A running call proposes its outcome or blocks, and a waiting one is woken. */
  progress(call: Call): void {
    const [dice, { name, kind, phase }] = [this.#dice, call]
    if (phase === 'waiting' || phase === 'short') {
      Object.assign(call, { phase: 'queued', isWork: false })
      this.#send({ type: 'woken', name })
    } else if (phase === 'running' && (isDecision(call) || dice.chance(0.4))) {
      const isWait = kind === 'sleep' || kind === 'waitFor'
      const [atMs, revision, eventMs] = [dice.between(0, 1), dice.between(0, 3), dice.between(0, 1)]
      const occurrence = isWait ? { atMs, revision, eventMs } : undefined
      Object.assign(call, { phase: 'proposed', occurrence })
      this.#send({ type: 'proposed', name, occurrence })
    } else if (phase === 'running') {
      for (const other of this.calls) if (other.phase === 'proposed') other.misses.push(name)
      Object.assign(call, { phase: dice.pick('waiting', 'short'), dueMs: dice.between(0, 9) })
      const isShort = call.phase === 'short'
      call.isWork = isShort && dice.chance(0.5)
      this.#send({ type: 'blocked', wait: { name, untilMs: call.dueMs }, isShort, isWork: call.isWork })
    }
  }

  interrupt(losers: readonly Call[]): void {
    this.calls = this.calls.filter((call) => !losers.includes(call))
    this.#send({ type: 'interrupted', names: new Set(losers.map(({ name }) => name)) })
  }

  turn(expected: number | undefined, reach: Reach): void {
    const due = expectedTurn(this.calls, expected)
    const early = new Set(this.calls.filter(isEarly).map(({ name }) => name))
    const effects = this.#send({ type: 'turn', expected, early })
    assert.deepEqual(
      effects.map((effect) => ('name' in effect ? `${effect.type} ${effect.name}` : effect.type)),
      due,
    )
    for (const effect of effects) {
      reach(effect.type)
      const call = this.calls.find(({ name }) => 'name' in effect && name === effect.name)
      if (call === undefined) continue
      if (effect.type === 'start') call.phase = 'running'
      if (effect.type === 'deliver') this.calls = this.calls.filter((other) => other !== call)
      if (effect.type !== 'permit') continue
      if (call.misses.length > 1) reach('permit after misses')
      Object.assign(call, { phase: 'decided', order: 10 + this.#count++ })
      this.#send({ type: 'finished', name: call.name, order: Number(call.order), isTentative: false })
    }
  }

  #send(event: RunEvent): readonly RunEffect[] {
    const [state, ...effects] = transition(this.#state, event)
    this.#state = state
    return effects
  }
}

test('each turn does the most urgent thing that a replay and the rival waits allow', async () => {
  const reaches = ['deliver', 'start', 'permit', 'permit after misses', 'rest', 'gap', 'end']
  await checkCases({ word: 'run-order', count: 300, reaches }, (dice, reach) => {
    const run = new Harness(dice)
    const replayedMoves = dice.pick(0, 20)
    for (let moves = 0; moves < 80 && !run.isEnded(); moves++) {
      const isReplaying = moves < replayedMoves
      const move = moves < 3 || run.calls.length === 0 ? 0 : dice.fraction()
      if (move < 0.05) run.call(isReplaying)
      else if (move < 0.07) run.interrupt(dice.subset(run.calls))
      else if (move < 0.65) run.progress(dice.pick(...run.calls))
      else run.turn(isReplaying ? moves / 2 : undefined, reach)
    }
  })
})

test('a failure is final unless only a decision has passed it on', () => {
  for (const kind of ['step', 'race'] as const)
    for (const isRethrow of [true, false]) {
      const events: readonly RunEvent[] = [
        { type: 'called', name: 'a', kind, order: undefined, dueMs: 0 },
        { type: 'turn' },
        { type: 'finished', name: 'a', order: 0, isTentative: true },
        { type: 'turn' },
      ]
      const failed = events.reduce((state, event) => transition(state, event)[0], OPEN)
      const [, ...confirmed] = transition(failed, {
        type: 'called',
        name: 'b',
        kind: 'all',
        order: undefined,
        dueMs: 0,
        isRethrow,
      })
      assert.deepEqual(confirmed, isRethrow ? [] : [{ type: 'confirm', name: 'a' }])
      const thrown = { type: 'fail', error: 'thrown' } as const
      const [, ended] = transition(failed, { type: 'settled', ending: thrown })
      assert.deepEqual(ended, { type: 'end', ending: kind === 'step' ? { ...thrown, isFinal: true } : thrown })
    }
})
