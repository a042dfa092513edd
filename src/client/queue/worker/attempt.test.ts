/** Explores every reachable state of an attempt under every event. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CLAIMED, isAbandoned, transition, type AttemptEvent, type AttemptState } from './attempt.ts'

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
  fail: { type: 'called', ending: fail },
  requeue: { type: 'called', ending: requeue },
  return: { type: 'settled', ending: complete },
  throw: { type: 'settled', ending: fail },
  timeout: { type: 'timed-out', ending: fail, reason: 'late' },
  stop: { type: 'timed-out', ending: requeue, reason: 'stopped' },
  grace: { type: 'grace-expired' },
  expire: { type: 'claim-lost', by: 'loss', reason: 'expired' },
  close: { type: 'claim-lost', by: 'closing', reason: 'closed' },
  ok: { type: 'committed', isDead: false },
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
