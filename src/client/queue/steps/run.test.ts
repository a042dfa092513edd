/** Feeds a run random events, and checks each effect against what its handler and its driver have observed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { StepKind } from './format.ts'
import { OPEN, transition, type RunEffect, type RunEnding, type RunEvent, type Wait } from './run.ts'

const COMPLETE = { type: 'complete', operations: [] } as const
const THROWN = { type: 'fail', error: 'thrown' } as const
const FAULT = { type: 'fail', error: 'fault' } as const
const KINDS: readonly StepKind[] = ['step', 'sleep', 'sleep', 'waitFor', 'map']

type Observed = {
  readonly name: string
  readonly kind: StepKind
  phase: 'queued' | 'running' | 'proposed' | 'waiting' | 'decided' | 'dropped' | 'delivered'
  dueMs: number
  order: number | undefined
  failure?: 'tentative' | 'confirming' | 'confirmed'
  wait?: Wait
  /** Between its permit and the answer. */
  isCommitting?: boolean
  /** Neither started nor followed by a delivery. */
  isNew: boolean
}

class Harness {
  state = OPEN
  readonly calls: Observed[] = []
  nextOrder = 1_000
  holds = 0
  isStopping = false
  isAborted = false
  /** The ending that the handler or a fault has decided. */
  due: RunEnding | undefined
  ended: RunEnding | undefined;

  in(...phases: readonly Observed['phase'][]): Observed[] {
    return this.calls.filter(({ phase }) => phases.includes(phase))
  }

  isOpen(): boolean {
    return !this.isAborted && this.due === undefined
  }

  unconfirmed(): Observed[] {
    return this.in('delivered').filter(({ failure }) => failure === 'tentative')
  }

  isConfirming(): boolean {
    return this.calls.some(({ failure }) => failure === 'confirming')
  }

  hasOutcome(): boolean {
    return this.in('running', 'decided').some(({ order }) => order !== undefined)
  }

  isCommitting(): boolean {
    return this.in('running').some(({ isCommitting }) => isCommitting)
  }

  isChecking(): boolean {
    return this.in('queued', 'running').some(({ kind }) => kind !== 'step')
  }

  isIdle(): boolean {
    const isBusy = this.in('running', 'decided').length > 0 || this.holds > 0 || this.isConfirming()
    return !isBusy && this.in('queued', 'waiting').length > 0 && (this.isStopping || this.in('queued').length === 0)
  }

  send(event: RunEvent): void {
    const [state, ...effects] = transition(this.state, event)
    this.state = state
    if (this.ended !== undefined) return assert.deepEqual(effects, [], 'nothing follows the end')
    if (effects.some(({ type }) => type === 'deliver')) assert.equal(effects.length, 1, 'one outcome to a turn')
    const wasIdle = this.isIdle()
    for (const effect of effects) this.check(effect, event, wasIdle)
    return this.checkProgress(event, effects)
  }

  check(effect: RunEffect, event: RunEvent, wasIdle: boolean): void {
    if (effect.type === 'end') return this.checkEnd(effect.ending, event)
    assert.ok('name' in effect)
    const call = this.calls[Number(effect.name)] as Observed
    if (effect.type === 'permit') return this.checkPermit(call)
    assert.ok(this.isOpen(), 'only an open run acts')
    if (effect.type === 'confirm') {
      assert.ok(this.unconfirmed().includes(call))
      assert.ok(event.type === 'called' || wasIdle, 'a failure is confirmed only if the handler continues')
      call.failure = 'confirming'
      return undefined
    }
    assert.equal(event.type, 'turn')
    return effect.type === 'deliver' ? this.checkDelivery(call) : this.checkStart(call, effect)
  }

  checkPermit(call: Observed): void {
    assert.equal(call.phase, 'proposed')
    if (this.isOpen()) {
      assert.ok(!this.hasOutcome() && !this.isCommitting(), 'the handler has reacted to every earlier commit')
      assert.ok(!this.isConfirming())
    } else assert.equal(call.kind, 'step', 'no wait consumes an event for a handler that has settled')
    if (call.kind !== 'step') {
      assert.ok(!this.isChecking(), 'a wait ends only after all others have been checked')
      assert.ok(
        this.in('proposed').every(({ dueMs }) => dueMs >= call.dueMs),
        'waits end in order',
      )
    }
    Object.assign(call, { phase: 'running', isCommitting: true })
  }

  checkDelivery(call: Observed): void {
    assert.equal(call.phase, 'decided')
    assert.ok(
      this.in('running', 'decided').every(({ order = Infinity }) => order >= Number(call.order)),
      'commit order',
    )
    call.phase = 'delivered'
    for (const other of this.calls) other.isNew = false
  }

  checkStart(call: Observed, effect: RunEffect): void {
    assert.deepEqual([effect.type, call.phase], ['start', 'queued'])
    assert.ok(!this.isStopping, 'a stopping worker starts no step')
    assert.ok(!this.hasOutcome(), 'outcomes precede new work')
    assert.ok(!this.isConfirming(), 'a compensation follows the confirmed failure')
    Object.assign(call, { phase: 'running', isNew: false })
  }

  checkEnd(ending: RunEnding, event: RunEvent): void {
    this.ended = ending
    if (event.type !== 'drain-expired' || this.due === undefined) assert.deepEqual(this.in('running'), [])
    if (this.due !== undefined) return assert.deepEqual(ending, this.due)
    assert.ok(this.in('delivered').length < this.calls.length, 'a handler that awaits no step ends by itself')
    if (this.isAborted) return assert.deepEqual(ending, { type: 'requeue' })
    assert.ok(event.type === 'turn' && this.isIdle() && this.unconfirmed().length === 0)
    const waits = this.in('waiting').map(({ wait }) => wait)
    return assert.deepEqual(ending, this.in('queued').length > 0 ? { type: 'requeue' } : { type: 'suspend', waits })
  }

  /** A run never waits for an event that may not come. */
  checkProgress(event: RunEvent, effects: readonly RunEffect[]): void {
    if (this.ended !== undefined) return
    const isRunning = this.in('running').length > 0
    if (this.due !== undefined) assert.ok(isRunning && event.type !== 'drain-expired')
    if (this.isAborted) assert.ok(isRunning || this.in('delivered').length === this.calls.length)
    if (!this.isOpen()) return
    if (event.type === 'called') assert.deepEqual(this.unconfirmed(), [])
    if (event.type !== 'turn' || effects.length > 0 || this.isCommitting()) return
    const heldUpAt = Math.min(...this.in('running').map(({ order = Infinity }) => order))
    assert.ok(this.in('decided').every(({ order }) => Number(order) > heldUpAt))
    assert.ok(!this.isIdle())
    if (this.hasOutcome() || this.isConfirming() || this.isStopping) return
    assert.deepEqual(this.in('queued'), [])
    assert.ok(this.in('proposed').every(({ kind }) => kind !== 'step' && this.isChecking()))
  }
}

/** `n` chooses the details. */
type Move = (run: Harness, n: number) => void

const pick = <T>(list: readonly T[], n: number): T | undefined => list[n % list.length]

const call: Move = (run, n) => {
  const order = n % 7 < 2 ? n : undefined
  const called = { name: String(run.calls.length), kind: pick(KINDS, n) as StepKind, dueMs: n, order }
  run.calls.push({ ...called, phase: order === undefined ? 'queued' : 'decided', isNew: order === undefined })
  run.send({ type: 'called', ...called })
}

const answer: Move = (run, n) => {
  const one = pick(run.in('running'), n)
  if (one === undefined) return undefined
  const { name } = one
  const answers =
    one.isCommitting === true ? ['withdraw', 'commit', 'fail', 'fail', 'finish'] : ['block', 'propose', 'propose']
  const how = one.order === undefined ? pick(answers, n >> 2) : 'finish'
  one.isCommitting = false
  if (how === 'withdraw') return run.send({ type: 'withdrawn', name })
  if (how === 'propose') {
    one.phase = 'proposed'
    return run.send({
      type: 'proposed',
      name,
      occurrence: one.kind === 'step' ? undefined : { eventMs: 0, atMs: one.dueMs, revision: 0 },
    })
  }
  if (how === 'block') {
    const wait = { name, untilMs: n }
    Object.assign(one, { phase: 'waiting', wait, dueMs: n })
    return run.send({ type: 'blocked', wait })
  }
  one.order ??= run.nextOrder++
  if (how === 'commit') return run.send({ type: 'committed', name, order: one.order })
  Object.assign(one, { phase: 'decided', ...(how === 'fail' && { failure: 'tentative' }) })
  return run.send({ type: 'finished', name, order: one.order, isTentative: how === 'fail' })
}

const wake: Move = (run, n) => {
  const one = pick(run.calls, n)
  if (one?.phase === 'waiting') one.phase = 'queued'
  run.send({ type: 'woken', name: one?.name ?? '' })
}

const drop: Move = (run, n) => {
  const one = pick(run.calls, n)
  if (one === undefined || (run.isOpen() && one.phase === 'running')) return
  if (one.phase === 'running') one.phase = 'dropped'
  run.send({ type: 'dropped', name: one.name })
}

const confirm: Move = (run) => {
  const one = run.calls.find(({ failure }) => failure === 'confirming')
  if (one === undefined) return
  one.failure = 'confirmed'
  run.send({ type: 'confirmed' })
}

const hold: Move = (run, n) => {
  const isRelease = run.holds > 0 && n % 5 > 0
  run.holds += isRelease ? -1 : 1
  run.send({ type: isRelease ? 'released' : 'held' })
}

const ENDINGS: readonly Move[] = [
  (run) => {
    const name = run.calls.find(({ isNew }) => isNew)?.name
    run.due ??= name === undefined ? COMPLETE : { type: 'unawaited', name }
    run.send({ type: 'settled', ending: COMPLETE })
  },
  (run) => {
    run.due ??= run.unconfirmed().length > 0 ? { ...THROWN, isFinal: true } : THROWN
    run.send({ type: 'settled', ending: THROWN })
  },
  (run) => {
    if (run.due === undefined || run.due === COMPLETE) run.due = FAULT
    run.send({ type: 'faulted', ending: FAULT })
  },
  (run) => Object.assign(run, { isAborted: true }).send({ type: 'aborted' }),
  (run) => Object.assign(run, { isStopping: true }).send({ type: 'stopping' }),
  (run) => run.send({ type: 'drain-expired' }),
]

const turn: Move = (run) => run.send({ type: 'turn' })
const end: Move = (run, n) => pick(ENDINGS, n)?.(run, n)
const MOVES = [call, call, call, turn, turn, turn, turn, answer, answer, answer, wake, wake, drop, confirm, hold, end]

test('a run keeps its invariants under any events', () => {
  const endings = new Set<string | undefined>()
  const choices = fc.array(fc.nat(1_000 * MOVES.length - 1), { maxLength: 80, size: 'max' })
  const property = fc.property(fc.noBias(choices), (chosen) => {
    const run = new Harness()
    for (const choice of chosen) pick(MOVES, choice)?.(run, Math.floor(choice / MOVES.length))
    endings.add(run.ended?.type)
  })
  fc.assert(property, { seed: SEED, numRuns: 800 })
  assert.deepEqual(endings, new Set([undefined, 'complete', 'fail', 'requeue', 'suspend', 'unawaited']))
})
