/** Explores every reachable state of an attempt under every event. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CLAIMED, isAbandoned, isReleased, transition } from './attempt.ts'
import type { AttemptEffect, AttemptEvent, AttemptState, Ending } from './attempt.ts'

const complete = {
  type: 'complete',
  operations: [{ request: { type: 'none' }, read: () => undefined, space: 'default' }],
} as const
const fail = { type: 'fail', error: 'thrown' } as const
const requeue = { type: 'requeue' } as const
const EVENTS = {
  start: { type: 'started' },
  decline: { type: 'declined', ending: requeue },
  exhausted: { type: 'declined', ending: fail },
  complete: { type: 'called', ending: complete },
  fail: { type: 'called', ending: { ...fail, error: 'own' } },
  requeue: { type: 'called', ending: requeue },
  return: { type: 'settled', ending: complete },
  empty: { type: 'settled', ending: { ...complete, operations: [] } },
  throw: { type: 'settled', ending: fail },
  timeout: { type: 'timed-out', ending: { ...fail, error: 'late' }, reason: 'late' },
  stop: { type: 'timed-out', ending: requeue, reason: 'stopped' },
  grace: { type: 'grace-expired' },
  expire: { type: 'claim-lost', by: 'loss', reason: 'expired' },
  close: { type: 'claim-lost', by: 'closing', reason: 'closed' },
  ok: { type: 'committed', isDead: false },
  dead: { type: 'committed', isDead: true },
  transient: { type: 'rejected', kind: 'transient', error: 'no' },
  refused: { type: 'rejected', kind: 'refused', error: 'no' },
  malformed: { type: 'rejected', kind: 'malformed', error: 'no' },
  fenced: { type: 'rejected', kind: 'loss', error: 'no' },
  closed: { type: 'rejected', kind: 'closing', error: 'no' },
} as const satisfies Record<string, AttemptEvent>
const HANDLER_ORDER = ['none', 'running', 'aborted', 'hung', 'settled']

const awaitsAnswer = ({ type }: AttemptState): boolean => type !== 'held' && type !== 'ended'

test('every pair of state and event keeps the invariants', () => {
  const keyOf = (state: AttemptState): string => JSON.stringify({ ...state, rejections: undefined })
  const reached = new Map([[keyOf(CLAIMED), CLAIMED]])
  for (const [key, state] of reached)
    for (const [name, event] of Object.entries(EVENTS)) {
      const [next, ...effects] = transition(state, event)
      const check = (holds: boolean, what: string): void => assert.ok(holds, `${what}: ${name} in ${key}`)
      const count = (type: string): number => effects.filter((effect) => effect.type === type).length
      const isAnswer = event.type === 'committed' || event.type === 'rejected'
      const inFlight = Number(awaitsAnswer(state) && !isAnswer) + count('write')
      check(inFlight === Number(awaitsAnswer(next)), 'one write is in flight exactly while an answer is awaited')
      check(next.type !== 'held' || next.handler !== 'settled', 'no claim outlives its handler')
      check(HANDLER_ORDER.indexOf(next.handler) >= HANDLER_ORDER.indexOf(state.handler), 'a handler never goes back')
      check(next.type !== 'parked' || next.ending.type !== 'complete', 'a completion keeps its slot')
      if (state.handler === 'none' && next.handler !== 'none') check(state.type === 'held', 'only a held job starts')
      if (state.type !== 'ended' && next.type === 'ended')
        check(count('abort') + count('disown') > 0, 'the signal aborts')
      if (state.type === 'ended' && event.type !== 'called') check(next.type === 'ended', 'an end is final')
      if (name === 'return' && isAbandoned(state) && state.type !== 'held')
        check(count('write') === 0, 'a late result is not written')
      if (isAnswer && !awaitsAnswer(state)) check(next === state && effects.length === 0, 'a stray answer is ignored')
      check(isReleased(next) === ['parked', 'ended'].includes(next.type), 'a slot waits until the end, unless parked')
      check(isAbandoned(next) === ['aborted', 'hung'].includes(next.handler), 'a signalled handler is abandoned')
      if (!reached.has(keyOf(next))) reached.set(keyOf(next), next)
    }
  assert.equal(new Set(Array.from(reached.values(), ({ type }) => type)).size, 5)
})

test('what is written and reported when store and handler disagree', () => {
  const transcripts = {
    'start return ok': 'complete',
    'start return transient ok': 'complete complete completion-delayed',
    'start return refused ok': 'complete fail failed failure-recorded',
    'start return expire ok': 'complete',
    'start return fenced': 'complete lost',
    'start throw transient transient ok': 'fail failed fail failure-unrecorded fail failure-recorded',
    'start timeout ok grace return': 'fail failed failure-recorded',
    'start expire return': 'lost',
    'start close return': '',
    'start stop ok throw': 'requeue',
    'start requeue ok return': 'requeue operations-dropped',
    'start complete return ok': 'complete operations-dropped',
    'start complete timeout transient ok': 'complete fail failed failure-recorded',
    'start complete ok throw': 'complete threw-late',
    'start requeue ok throw': 'requeue threw-late',
    'start expire throw': 'threw-late',
    'start fail ok': 'fail failure-recorded',
    'fail ok': 'fail',
    'decline start ok': 'requeue',
  }
  for (const [events, expected] of Object.entries(transcripts)) {
    let state = CLAIMED
    const seen = events.split(' ').flatMap((name) => {
      const [next, ...effects] = transition(state, EVENTS[name as keyof typeof EVENTS])
      state = next
      return effects.map((effect) => (effect.type === 'write' ? effect.ending.type : effect.type))
    })
    assert.deepEqual(
      [seen.filter((type) => type !== 'abort' && type !== 'disown').join(' '), state.type],
      [expected, 'ended'],
      events,
    )
  }
})

const describeEnding = (ending: Ending): string =>
  ending.type === 'fail' ? `fail(${String(ending.error)}${ending.isFinal === true ? ' final' : ''})` : ending.type

/** A state or an effect as its type, followed by the values of its fields. */
function describe({ type, ...fields }: AttemptState | AttemptEffect): string {
  const values = Object.entries(fields)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => {
      if (name === 'ending') return describeEnding(value as Ending)
      if (name === 'fallback') return `else ${describeEnding(value as Ending)}`
      return typeof value === 'boolean' ? `${name}=${value}` : String(value)
    })
  return [type, ...values].join(' ')
}

/** For each rule, sequences of events with the state after the last one and its effects, or `-` if it is ignored. */
const RULES: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'only a held job without a handler starts or is declined': {
    start: 'held running',
    decline: 'committing requeue none 0; write requeue 0',
    exhausted: 'committing fail(thrown) none 0; write fail(thrown) 0; failed thrown',
    'start decline': '-',
    'expire start': '-',
    'complete decline': '-',
  },
  'the application may end an attempt that the store may still hold': {
    'start complete': 'requested complete running; write complete 0',
    'start requeue': 'committing requeue running 0; disown requeue; write requeue 0',
    'start expire complete': 'requested complete aborted isLost=true; write complete 0',
    'close fail': 'requested fail(own) none isLost=true; write fail(own) 0',
    'complete ok fail': '-',
    'start return ok fail': '-',
    'start timeout complete': '-',
  },
  'the first outcome of a handler counts, and waits behind a call': {
    'start return': 'committing complete settled 0; write complete 0',
    return: '-',
    'start return throw': '-',
    'start return timeout': '-',
    timeout: 'committing fail(late) none 0; abort late; write fail(late) 0; failed late',
    'start stop': 'committing requeue aborted 0; abort stopped; write requeue 0',
    'start complete throw': 'requested complete else fail(thrown) settled',
    'start complete timeout': 'requested complete else fail(late) aborted; abort late',
    'start complete timeout throw': 'requested complete else fail(late) settled',
    'start complete timeout stop': 'requested complete else fail(late) aborted; abort stopped',
    'start requeue timeout': 'committing requeue aborted 0',
  },
  'a late outcome is reported, unless a timeout or a closed client explains it': {
    'start expire return': 'ended loss settled; lost',
    'start expire throw': 'ended loss settled; threw-late thrown',
    'start close return': 'ended closing settled',
    'start close throw': 'ended closing settled; threw-late thrown',
    'start timeout throw': 'committing fail(late) settled 0',
    'start timeout ok grace throw': 'ended worker settled',
    'start fail ok return': 'ended application settled; operations-dropped',
    'start complete ok empty': 'ended application settled',
    'start requeue throw': 'committing requeue settled 0; threw-late thrown',
  },
  'only a handler that still runs can hang': {
    'start grace': 'held hung',
    'start expire grace': 'ended loss hung',
    grace: '-',
    'start return grace': '-',
  },
  'a lost claim ends the attempt, unless a write is under way': {
    'start expire': 'ended loss aborted; abort expired',
    'start close': 'ended closing running; abort closed',
    'start complete expire': 'requested complete running; abort expired',
  },
  'a committed write ends the attempt, and a failure in a worker is reported': {
    'start complete ok': 'ended application running; disown complete',
    'start fail dead': 'ended application aborted; disown fail(own); failure-recorded own isDead=true',
    'fail ok': 'ended application none; disown fail(own)',
    'start complete throw ok': 'ended application settled; disown complete; threw-late thrown',
    'start complete stop ok': 'ended application aborted; disown complete',
    'start requeue ok': 'ended application aborted; disown requeue',
    'start return ok': 'ended worker settled; disown complete',
    'start throw ok': 'ended worker settled; disown fail(thrown); failure-recorded thrown isDead=false',
  },
  'a rejected call leaves the job held, unless its claim or its handler is gone': {
    'start complete refused': 'held running',
    'start complete fenced': 'ended loss aborted; abort no',
    'start complete throw closed': 'ended closing settled; abort no; threw-late thrown',
    'start expire complete transient': 'ended loss aborted; abort no',
    'start complete stop refused': 'committing requeue aborted 0; write requeue 0',
    'start fail return refused': 'committing fail(own) settled 0; operations-dropped; write fail(own) 0; failed own',
  },
  'the worker retries its write while it has the claim, but fails a job whose completion is refused': {
    'start return transient transient': 'committing complete settled 2; write complete 2; completion-delayed no',
    'start return refused': 'committing fail(no) settled 0; write fail(no) 0; failed no',
    'start return malformed': 'committing fail(no final) settled 0; write fail(no final) 0; failed no',
    'start throw refused': 'parked fail(thrown) settled 1; write fail(thrown) 1; failure-unrecorded thrown no',
    'start throw refused refused': 'parked fail(thrown) settled 2; write fail(thrown) 2',
    'start stop malformed': 'committing fail(no final) aborted 0; write fail(no final) 0; failed no',
    'decline transient': 'parked requeue none 1; write requeue 1',
    'start throw fenced': 'ended worker settled; abort no; lost',
    'start throw closed': 'ended worker settled; abort no',
    'start throw refused fenced': 'ended worker settled; abort no',
    'decline fenced': 'ended worker none; abort no',
  },
}

for (const [rule, cases] of Object.entries(RULES))
  test(rule, () => {
    for (const [events, expected] of Object.entries(cases)) {
      let state = CLAIMED
      let last = ''
      for (const name of events.split(' ')) {
        const result = transition(state, EVENTS[name as keyof typeof EVENTS])
        last = result[0] === state && result.length === 1 ? '-' : result.map(describe).join('; ')
        state = result[0]
      }
      assert.equal(last, expected, `${events}: ${last}`)
    }
  })
