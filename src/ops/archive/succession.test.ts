/** Runs the succession of three instances through every order of their steps, crashes and stops. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isOwner, LEASE_MS, recordTypeOf, REQUEST_WAIT_MS, step } from './succession.ts'
import type { Candidate, Link, Succession, SuccessionEffect, SuccessionEvent } from './succession.ts'

/** A lease outlasts one tick, and the wait for an answer two. */
const TICK_MS = 3_000
/** Five take half a minute. */
const MAX_RECORDS = Number(process.env['SKEIN_RECORDS'] ?? 4)
const MAX_TICKS = 4
const ID = (index: number): string => `${String(index).repeat(16)}352`

type Instance = {
  readonly self: Candidate
  readonly state: Succession
  /** How many records it has read or written. */
  readonly known: number
  /** A decided append, which may take effect at any later time. */
  readonly append?: Extract<SuccessionEffect, { type: 'append' }> | undefined
  readonly confirmedMs: number
}
type Model = { readonly chain: readonly Link[]; readonly instances: readonly Instance[]; readonly nowMs: number }

const hasEnded = ({ state }: Instance): boolean => ['displaced', 'refused', 'retired', 'stopped'].includes(state.type)
const hasLease = (one: Instance, nowMs: number): boolean => isOwner(one.state) && nowMs - one.confirmedMs < LEASE_MS

function dispatch(one: Instance, event: SuccessionEvent): Instance {
  const { state, effect } = step(one.self, one.state, event)
  return { ...one, state, append: effect?.type === 'append' ? effect : undefined }
}

/** The next step of a live instance, as its driver makes it. `closes`: an owner that drains has finished. */
function advance({ chain, nowMs }: Model, one: Instance, closes: boolean): readonly [readonly Link[], Instance] {
  const { id } = one.self
  const next = chain[one.known]
  const head = (chain[one.known - 1] as Link).state
  const read = (record: Link): Instance =>
    dispatch({ ...one, known: one.known + 1 }, { type: 'record', record, nowMs, mayYield: true })
  if (next !== undefined) return [chain, read(next)]
  if (isOwner(one.state)) {
    const isAnswerDue = chain.at(-1)?.writer !== id || (one.state.type === 'draining' && one.state.isAwaited)
    const isClosed = closes && one.state.type === 'draining'
    if (!isAnswerDue && !isClosed) return [chain, { ...one, confirmedMs: nowMs }]
    const record = {
      type: recordTypeOf(one.state),
      writer: id,
      state: { owner: id, isClosed },
    } as const
    const written = { ...dispatch(one, { type: 'wrote' }), known: one.known + 1, confirmedMs: nowMs }
    if (!isClosed) return [[...chain, record], written]
    const self = { ...one.self, role: { type: 'standby', sinceMs: nowMs } } as const
    const wasAsked = one.state.type === 'draining' && one.state.isAwaited
    const standby = { type: 'following', quietSinceMs: nowMs, askedAtMs: nowMs } as const
    return [[...chain, record], wasAsked ? { ...written, self, state: standby } : dispatch(written, { type: 'closed' })]
  }
  if (one.append === undefined) return [chain, dispatch(one, { type: 'caught-up', head, nowMs })]
  const { record: type, writer } = one.append
  const record = { type, writer, state: type === 'claim' ? { owner: id, isClosed: false } : head }
  return [[...chain, record], { ...read(record), confirmedMs: type === 'claim' ? nowMs : one.confirmedMs }]
}

function withStep(model: Model, at: number, closes: boolean): Model {
  const [chain, one] = advance(model, model.instances[at] as Instance, closes)
  return { ...model, chain, instances: model.instances.with(at, one) }
}

function* successors(model: Model): Generator<Model> {
  if (model.nowMs < MAX_TICKS * TICK_MS) yield { ...model, nowMs: model.nowMs + TICK_MS }
  for (const [at, one] of model.instances.entries()) {
    if (hasEnded(one)) continue
    const becoming = (changed: Instance): Model => ({ ...model, instances: model.instances.with(at, changed) })
    yield withStep(model, at, false)
    if (one.state.type === 'draining') yield withStep(model, at, true)
    if (one.state.type === 'owning') yield becoming(dispatch(one, { type: 'stop' }))
    yield becoming({ ...one, state: { type: 'stopped' }, append: undefined, confirmedMs: 0, known: 0 })
  }
}

/** Lets all live instances run fairly, and returns how long it takes until one owns the archive for good. */
function timeToOwner(start: Model): number | undefined {
  let model = start
  for (let ticks = 0; ticks < 12; ticks++) {
    for (let round = 0; round < 6; round++)
      for (const at of model.instances.keys())
        if (!hasEnded(model.instances[at] as Instance)) model = withStep(model, at, true)
    const { owner, isClosed } = (model.chain.at(-1) as Link).state
    if (!isClosed && model.instances.some(({ self, state }) => self.id === owner && state.type === 'owning'))
      return model.nowMs - start.nowMs
    if (model.instances.every(hasEnded)) return 0
    model = { ...model, nowMs: model.nowMs + TICK_MS }
  }
  return undefined
}

function explore(roles: readonly Candidate['role'][]): number {
  const instanceOf = (role: Candidate['role'], index: number): Instance => ({
    self: { id: ID(index), role, isSingleWriter: false },
    state: index === 0 ? { type: 'owning' } : { type: 'following', quietSinceMs: 0 },
    known: 1,
    confirmedMs: 0,
  })
  const first: Link = { type: 'data', writer: ID(0), state: { owner: ID(0), isClosed: false } }
  const open: Model[] = [{ chain: [first], instances: roles.map(instanceOf), nowMs: 0 }]
  const seen = new Set<string>()
  for (let model = open.pop(); model !== undefined; model = open.pop()) {
    const { chain, instances, nowMs } = model
    const text = JSON.stringify(model)
    if (seen.has(text) || chain.length > MAX_RECORDS) continue
    seen.add(text)
    const { owner } = (chain.at(-1) as Link).state
    for (const one of instances)
      assert.ok(!hasLease(one, nowMs) || one.self.id === owner, `a lease outlives a claim: ${text}`)
    for (const [at, { type, writer }] of chain.entries())
      assert.ok(
        type === 'claim' || type === 'request' || writer === (chain[at - 1]?.state.owner ?? writer),
        `two histories: ${text}`,
      )
    assert.ok((timeToOwner(model) ?? Infinity) <= 3 * REQUEST_WAIT_MS, `nobody serves: ${text}`)
    open.push(...successors(model))
  }
  return seen.size
}

const STANDBY = { type: 'standby', sinceMs: 0 } as const
const SUCCESSOR = { type: 'successor' } as const

test('a successor or a standby owns the archive alone, and in time', () => {
  for (const third of [SUCCESSOR, STANDBY]) assert.ok(explore([SUCCESSOR, SUCCESSOR, third]) > 1_000)
})

test('so does one of two replacements', () => {
  assert.ok(explore([SUCCESSOR, { type: 'replacement' }, { type: 'replacement' }]) > 1_000)
})

test('a standby displaces no live owner, and probes none of the previous release', () => {
  const self: Candidate = { id: ID(1), role: STANDBY, isSingleWriter: false }
  const following = { type: 'following', quietSinceMs: 0 } as const
  const quiet = (owner: string) =>
    step(self, following, { type: 'caught-up', head: { owner, isClosed: false }, nowMs: 9_000 })
  assert.equal(quiet('0'.repeat(16)).effect, undefined)
  const { effect } = quiet(ID(0))
  assert.ok(effect?.type === 'append')
  const record = { type: 'request', writer: effect.writer, state: { owner: ID(0), isClosed: false } } as const
  const answer = step({ ...self, id: ID(0) }, { type: 'owning' }, { type: 'record', record, nowMs: 0, mayYield: true })
  assert.deepEqual(answer, { state: { type: 'owning', isDeclining: true } })
})

function standbyAfter(records: readonly (readonly [Link['type'], number, number, boolean?])[]) {
  const self: Candidate = { id: ID(1), role: STANDBY, isSingleWriter: false }
  const state = records.reduce<Succession>(
    (before, [type, writer, nowMs, isClosed = false]) => {
      const record = { type, writer: ID(writer), state: { owner: ID(type === 'claim' ? writer : 0), isClosed } }
      return step(self, before, { type: 'record', record, nowMs }).state
    },
    { type: 'following', quietSinceMs: 0 },
  )
  return { self, state }
}

test('a standby retires after a second handover, but not after a takeover that it reads in one batch', () => {
  const request = ['request', 2, 0] as const
  assert.equal(standbyAfter([request, ['leaving', 0, 0, true], ['claim', 2, 0]]).state.type, 'retired')
  assert.equal(standbyAfter([request, ['claim', 2, 0]]).state.type, 'following')
})

test('a standby leaves the closed archive to the server that has asked, however long the drain was', () => {
  const { self, state } = standbyAfter([
    ['request', 2, 0],
    ['leaving', 0, 20_000, true],
  ])
  const head = { owner: ID(0), isClosed: true }
  assert.equal(step(self, state, { type: 'caught-up', head, nowMs: 20_100 }).effect, undefined)
})
