/** Runs `transition` in a model of its driver, whose operations complete in any order and with any outcome. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { failure, SkeinError } from '../../../platform/base/index.ts'
import type { Link } from './links.ts'
import {
  finalErrorOf,
  holdsProcess,
  INITIAL,
  isStandby,
  transition,
  type Effect,
  type Event,
  type State,
} from './state.ts'

const REFUSAL = new SkeinError(failure('data-in-use', 'a refusal'))
const REMOVAL = new SkeinError(failure('member-removed', 'a removal'))
const HANDOVER = new SkeinError(failure('handed-over', 'a successor'))
const STOP: Event = { type: 'stop', hasHandler: false }
const linkTo = (server: object | undefined): Link => ({ server, isSingleServer: server !== undefined }) as Link

/** What the driver has under way, judged only by the effects that it was given. */
class Model {
  state: State = INITIAL
  search: { readonly isGuest: boolean } | undefined
  link: { readonly link: Link; isClosing: boolean } | undefined
  hasTimer = false
  isStarting = false
  isHandingOver = false
  /** Whether the server may stop although the application has called `start`. */
  mayGiveWay = false
  stop: 'none' | 'draining' | 'drained' | 'closing' | 'done' = 'none'
  hasCalledStart = false
  hasHandler = false
  isRetired = false

  /** The events that operations under way may report. The first is the one of a healthy system. */
  completions(): Event[] {
    const events: Event[] = []
    if (this.search !== undefined)
      events.push(
        { type: 'linked', link: linkTo({}) },
        { type: 'linked', link: linkTo(undefined) },
        { type: 'link-failed', error: REFUSAL },
        { type: 'link-failed', error: HANDOVER },
      )
    if (this.isHandingOver) events.push({ type: 'handover-drained' })
    if (this.link?.isClosing === true) events.push({ type: 'link-ended', wasStable: true })
    if (this.hasTimer) events.push({ type: 'backoff-ended' })
    if (this.isStarting) events.push({ type: 'start-succeeded' })
    for (const handsBack of this.isStarting ? [false, true] : [])
      events.push({ type: 'start-failed', error: REFUSAL, handsBack })
    if (this.stop === 'draining') events.push({ type: 'await-handler' })
    if (this.stop === 'drained') events.push(this.hasHandler ? STOP : { type: 'drained' })
    // After a signal, the stop does not wait for the link beyond the grace period.
    if (this.stop === 'closing') events.push({ type: 'stopped' })
    return events
  }

  /** What the application, other processes and failures may cause at any time. */
  inputs(): Event[] {
    const events: Event[] = [{ type: 'start' }, { type: 'link-wanted' }, { type: 'progress', progress: 'half' }]
    if (this.link !== undefined) events.push({ type: 'link-ended', wasStable: false })
    if (this.link?.link.server !== undefined) events.push({ type: 'handover-requested' })
    events.push({ type: 'yield-requested' }, { type: 'use-changed', isInUse: !this.state.isInUse })
    return events
  }

  apply(event: Event): void {
    this.#complete(event)
    const { state, effects } = transition(this.state, event)
    this.state = state
    for (const effect of effects) this.#begin(effect)
    this.#check()
  }

  settle(): void {
    for (let steps = 0, [event] = this.completions(); event !== undefined; [event] = this.completions()) {
      assert.ok(++steps < 20, 'it comes to rest')
      this.apply(event)
    }
  }

  #complete(event: Event): void {
    if (event.type === 'start' && this.stop === 'none') this.hasCalledStart = true
    if (event.type === 'linked') this.link = { link: event.link, isClosing: false }
    if (event.type === 'linked' || event.type === 'link-failed') this.search = undefined
    if (event.type === 'link-ended') [this.link, this.mayGiveWay] = [undefined, false]
    if (event.type === 'handover-requested' || (event.type === 'start-failed' && event.handsBack))
      this.mayGiveWay = true
    if (event.type === 'handover-drained') this.isHandingOver = false
    if (event.type === 'backoff-ended') this.hasTimer = false
    if (event.type === 'start-succeeded' || event.type === 'start-failed') this.isStarting = false
    if (event.type === 'retired' || event.type === 'drained') this.isRetired = true
    if (event.type === 'stop') this.hasHandler = event.hasHandler && (this.stop === 'none' || this.hasHandler)
    if (event.type === 'idle' && !holdsProcess(this.state)) this.hasHandler = false
    if (event.type === 'retired' && event.error === HANDOVER) this.hasHandler = false
    // A standby that stops gives up the store at once, so that no request waits for it.
    const isStop = event.type === 'stop' || (event.type === 'idle' && !holdsProcess(this.state))
    if (isStop && this.state.phase.type === 'superseded' && this.state.link.type !== 'linked') this.isRetired = true
    if (event.type === 'await-handler') this.stop = 'drained'
    if (event.type === 'drained') this.stop = 'closing'
    if (event.type === 'stopped') this.stop = 'done'
  }

  #begin(effect: Effect): void {
    switch (effect.type) {
      case 'run-start':
        assert.ok(
          !this.isStarting && !this.isHandingOver && this.hasCalledStart && this.stop === 'none',
          'hooks run once, and when asked',
        )
        this.isStarting = true
        return
      case 'find-server':
        assert.ok(this.search === undefined && this.link === undefined, 'a process never runs two servers')
        assert.ok(!this.isRetired, 'a retired or stopped server is not started again')
        assert.equal(effect.isGuest, !this.hasCalledStart)
        this.search = effect
        return
      case 'cancel-search':
        return assert.ok(this.search !== undefined && this.isRetired)
      case 'close-link':
        assert.ok(this.link?.link === effect.link && !this.link.isClosing, 'a link is closed once')
        assert.ok(this.isRetired || !this.hasCalledStart || this.mayGiveWay, 'a server is not given up unasked')
        assert.ok(this.isRetired || !this.isHandingOver, 'the application drains before its server stops')
        this.link.isClosing = true
        return
      case 'request-server':
        return assert.ok(this.hasCalledStart && this.link !== undefined && this.link.link.server === undefined)
      case 'back-off':
        this.hasTimer = true
        return
      case 'warn-of-retry':
        return assert.ok(this.hasTimer)
      case 'run-handover':
        assert.ok(
          !this.isStarting && !this.isHandingOver && this.stop === 'none',
          'hooks do not start and drain at once',
        )
        this.isHandingOver = true
        return
      case 'report-retirement':
        this.isRetired = true
        return
      case 'run-stop':
        assert.equal(this.stop, 'none')
        this.stop = 'draining'
        return
      default:
        effect satisfies never
    }
  }

  #check(): void {
    const { phase, link } = this.state
    assert.equal(finalErrorOf(this.state) !== undefined, this.isRetired)
    if (link.type === 'linking') assert.ok(this.search !== undefined, 'no request waits for nothing')
    if (link.type === 'backoff') assert.ok(this.hasTimer, 'a backoff ends')
    if (link.type === 'closed') assert.ok(this.search === undefined && this.link === undefined, 'nothing is left open')
    const isBusy = this.search !== undefined || this.link?.isClosing === true || this.stop === 'draining'
    if (isBusy && this.stop !== 'done')
      assert.ok(holdsProcess(this.state), 'the process does not exit in mid-operation')
    if (phase.type === 'starting') assert.ok(this.isStarting, 'no start waits for nothing')
  }
}

const ENDINGS: readonly Event[] = [
  STOP,
  { type: 'stop', hasHandler: true },
  { type: 'idle' },
  { type: 'retired', error: REMOVAL },
  { type: 'retired', error: HANDOVER },
]

function play(draws: readonly number[]): Model {
  const model = new Model()
  for (const draw of draws) {
    // Endings are rare, or few histories would get far.
    const events = draw % 16 === 15 ? ENDINGS : [...model.completions(), ...model.inputs()]
    model.apply(events[(draw >> 4) % events.length] as Event)
  }
  return model
}

const DRAWS = fc.array(fc.nat(16 * 840), { maxLength: 60, size: 'max' })
const RUNS = { seed: Number(process.env['SKEIN_SEED'] ?? 1), numRuns: Number(process.env['SKEIN_SEEDS'] ?? 1_000) }

test('after any history, a start gets a server, unless the store has stopped or was retired', () => {
  const starts = fc.property(DRAWS, (draws) => {
    const model = play(draws)
    model.apply({ type: 'start' })
    model.settle()
    if (model.isRetired) return
    assert.equal(model.state.asked, undefined, 'every request for the archive is answered')
    assert.deepEqual([model.state.phase.type, model.state.link.type], ['started', 'linked'])
  })
  fc.assert(starts, RUNS)
})

test('after any history, a stop completes and leaves nothing open', () => {
  const stops = fc.property(DRAWS, (draws) => {
    const model = play(draws)
    model.apply(STOP)
    model.settle()
    assert.deepEqual([model.state.phase.type, model.state.link.type], ['stopped', 'closed'])
    assert.ok(!isStandby(model.state) && !holdsProcess(model.state))
  })
  fc.assert(stops, RUNS)
})

test('after any history, a guest that nothing uses lets its process exit, and stops first', () => {
  const exits = fc.property(DRAWS, (draws) => {
    const model = play(draws)
    model.apply({ type: 'use-changed', isInUse: false })
    model.settle()
    if (model.hasCalledStart) return
    assert.ok(!holdsProcess(model.state))
    model.apply({ type: 'idle' })
    model.settle()
    assert.deepEqual([model.state.phase.type, model.state.link.type], ['stopped', 'closed'])
  })
  fc.assert(exits, RUNS)
})

test('after any history, a server that has lost its archive for good is not restarted, and its store stops', () => {
  const stops = fc.property(DRAWS, (draws) => {
    const model = play(draws)
    model.apply({ type: 'retired', error: HANDOVER })
    model.settle()
    assert.deepEqual([model.state.phase.type, model.state.link.type], ['stopped', 'closed'])
  })
  fc.assert(stops, RUNS)
})

test('what a guest is refused does not fail a start', () => {
  const refusal: Event = { type: 'link-failed', error: REFUSAL }
  const orders: Event[][] = [
    [{ type: 'link-wanted' }, refusal, { type: 'start' }],
    [{ type: 'link-wanted' }, { type: 'start' }, refusal],
  ]
  for (const events of orders) {
    const model = new Model()
    for (const event of events) model.apply(event)
    assert.deepEqual(model.state.link, { type: 'linking', isGuest: false })
  }
})
