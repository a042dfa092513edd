/** Tests the offline client's public API against a scripted HTTP server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { toBase64, utf8 } from '../../platform/base/index.ts'
import { createMachines } from '../../replication/crdt/machine.testkit.ts'
import { drawsOf } from '../../replication/crdt/random.testkit.ts'
import { createTestStore } from './device.testkit.ts'
import { validateOfflineOptions, openOn, type RequestLines, type DeviceOptions, type Edge } from './index.ts'
import type { Platform } from './open.ts'

type Call = Parameters<RequestLines>[0] & Parameters<RequestLines>[1] & { isEnded: boolean }
type Opened = {
  readonly edge: Edge
  readonly calls: readonly Call[]
  readonly warnings: readonly string[]
  /** Sends a complete update with these registers. */
  readonly tell: (registers?: Record<string, readonly string[]>) => void
  /** Responds to the last push. */
  readonly answer: (said: object) => Promise<void>
}

const OPTIONS: DeviceOptions = { url: 'http://127.0.0.1/skein/notes', person: 'ann', keep: ['a'], token: () => 't' }
const INVALID = { code: 'invalid-request' }

async function open(more: Partial<Platform> = {}, options: Partial<DeviceOptions> = {}): Promise<Opened> {
  const machines = createMachines(0, 0, drawsOf(1), () => undefined)
  const calls: Call[] = []
  const warnings: string[] = []
  const ask: RequestLines = (request, heard) => {
    const call = { ...request, ...heard, isEnded: false }
    calls.push(call)
    return () => void (call.isEnded = true)
  }
  const warn = (code: string): void => void warnings.push(code)
  const platform = { clock: machines.clock(() => true), random: machines.random, store: createTestStore(), ask, warn }
  const edge = await openOn({ ...platform, ...more }, { ...OPTIONS, ...options })
  await turn()
  const last = (name: string): Call | undefined => calls.findLast(({ url }) => url.endsWith(name))
  const tell: Opened['tell'] = (registers = {}) => {
    const cells = Object.entries(registers).map(([name, texts]) => ({
      name: toBase64(utf8(name)),
      values: texts.map((text, i) => ({ run: '4', number: String(i + 1), value: toBase64(utf8(text)) })),
    }))
    last('pull')?.onLine(
      JSON.stringify({ result: { life: '1', cells, seen: [{ run: '4', number: '9' }], whole: true } }),
    )
  }
  const answer = async (said: object): Promise<void> => {
    const call = last('push')
    call?.onLine(JSON.stringify(said))
    call?.onEnd(200, '')
    await turn()
  }
  return { edge, calls, warnings, tell, answer }
}

test('options of the wrong type are rejected', () => {
  validateOfflineOptions(OPTIONS)
  for (const wrong of [{ url: undefined }, { person: 7 }, { keep: [] }, { keep: 'a' }, { keep: ['a', 1] }])
    assert.throws(() => validateOfflineOptions({ ...OPTIONS, ...wrong } as unknown as DeviceOptions), INVALID)
})

test('another user’s store, or an unreadable one, is rejected, left unchanged and closed', async () => {
  const store = createTestStore()
  await open({ store })
  const before = new Map(store.records)
  let closed = 0
  store.close = () => void closed++
  await assert.rejects(open({ store }, { person: 'bob' }), { code: 'permission-denied', message: /another person/ })
  store.load = (done) => done(undefined)
  await assert.rejects(open({ store }), { code: 'data-corrupt', message: /cannot be read/ })
  assert.deepEqual([closed, store.records], [2, before])
})

test('changing the subscribed prefixes keeps the values that they cover, and pulls everything', async () => {
  for (const keep of [['b', 'a'], ['a'], ['a', 'c'], ['a', 'b', 'c']]) {
    const store = createTestStore()
    const first = await open({ store }, { keep: ['a', 'b'] })
    first.tell({ b: ['old'] })
    first.edge.register('a').put('own')
    const isSame = keep.join() === 'b,a'
    for (let start = 0; start < 2; start++) {
      const { edge, calls } = await open({ store }, { keep })
      const { prefixes, seen } = JSON.parse(calls[0]?.body ?? '') as Record<string, readonly unknown[]>
      assert.deepEqual([prefixes?.length, seen?.length], [keep.length, isSame ? 1 : 0])
      assert.deepEqual(
        [edge.register('a').value, edge.register('b').value],
        ['own', keep.includes('b') ? 'old' : undefined],
      )
    }
  }
})

test('the token is cached until it is rejected', async () => {
  let tokens = 0
  const { edge, calls, tell } = await open({}, { token: async () => `t${++tokens}` })
  tell()
  edge.counter('a').add()
  calls[0]?.onEnd(401, 'it has ended')
  assert.deepEqual([edge.state.online, edge.state.trouble], [false, '401: it has ended'])
  edge.connect()
  await turn()
  assert.deepEqual(
    calls.map(({ token }) => token),
    ['t1', 't1', 't2'],
  )
  for (const [token, told] of [
    [undefined, 'undefined'],
    [null, 'null'],
    [{ token: 't' }, 'another object'],
  ] as const) {
    const wrong = await open({}, { token: () => token as unknown as string })
    assert.match(wrong.edge.state.trouble ?? '', new RegExp(`returned ${told}, not a string`))
  }
})

test('only a tab that cannot share a stream polls', async () => {
  for (const more of [{}, { isBrief: true }]) {
    const { edge, calls, tell, answer } = await open(more)
    tell()
    edge.counter('a').add()
    await answer({ results: [{ run: '5', number: '1' }] })
    assert.deepEqual([calls[0]?.isEnded, edge.state.unsent], ['isBrief' in more, 0])
  }
})

test('subscribers are notified of updates and of persistent storage, until they unsubscribe', async () => {
  let keep = (): void => undefined
  const store = Object.assign(createTestStore(), { kept: 'may-be-deleted' })
  const { edge, tell } = await open({ store, keptLater: new Promise<void>((resolve) => void (keep = resolve)) })
  const heard: unknown[] = []
  const leave = edge.subscribe(() => heard.push(edge.state))
  tell({ a: ['newer', 'older'] })
  assert.deepEqual([edge.register('a').value, edge.register('a').values], ['newer', ['newer', 'older']])
  Object.assign(store, { kept: 'kept' })
  keep()
  await turn()
  leave()
  store.health = 'full'
  edge.register('a').delete()
  const state = { online: true, unsent: 0, refused: [] }
  assert.deepEqual(heard, [
    { ...state, storage: 'may-be-deleted' },
    { ...state, storage: 'kept' },
  ])
  assert.deepEqual([edge.state.storage, edge.register('a').values], ['memory', []])
})

test('`sent` resolves on acceptance, and a rejected write is listed until dismissed', async () => {
  const store = createTestStore()
  const { edge, tell, answer } = await open({ store })
  const writes = [
    edge.register('a1').put('taken'),
    edge.register('a2').put('text'),
    edge.counter('a3').add(-4),
    edge.set('a4').add('north'),
    edge.register('a5').delete(),
    edge.counter('a6').add(),
    edge.counter('a7').delete({ force: true }),
  ]
  const outcomes: unknown[] = []
  for (const { sent } of writes)
    void sent.then(
      () => outcomes.push('sent'),
      (error: Error) => outcomes.push(error.message),
    )
  tell()
  await turn()
  assert.deepEqual([outcomes, edge.state.unsent], [[], 7])
  const no = { refusal: 'not yours' }
  await answer({ results: [{ run: '5', number: '1' }, no, no, no, no, {}, {}] })
  assert.match(outcomes.join(), /^sent(,[^,]*not yours[^,]*){4},.*the counter was deleted meanwhile.*,sent$/s)
  await assert.rejects(async () => writes[1]?.sent, { code: 'permission-denied' })
  const listed = ({ state }: Edge): readonly string[] =>
    state.refused.map((one) => `${one.type} ${one.name} ${one.value}`)
  const all = ['register a2 text', 'counter a3 -4', 'set a4 north', 'register a5 undefined', 'counter a6 1']
  assert.deepEqual([listed(edge), edge.register('a2').value, edge.counter('a3').value], [all, undefined, 0])
  let heard = 0
  edge.subscribe(() => heard++)
  const [first] = edge.state.refused
  for (let i = 0; i < 2; i++) first?.dismiss()
  assert.deepEqual([heard, listed(edge), listed((await open({ store })).edge)], [1, all.slice(1), all.slice(1)])
})

test('a counter shows what was added since it was deleted, and sets do not share elements', async () => {
  const { edge } = await open()
  const counter = edge.counter('a')
  assert.throws(() => counter.delete(undefined as never), /would be lost: pass force/)
  const after = [
    () => counter.add(),
    () => counter.add(5),
    () => counter.delete({ force: true }),
    () => counter.add(-2),
  ]
  assert.deepEqual(
    after.map((act) => act() && counter.value),
    [1, 6, 0, -2],
  )
  edge.set('ab').add('x')
  assert.deepEqual([edge.set('a').values, edge.set('ab').values], [[], ['x']])
})

test('names and numbers that would not round-trip are rejected before writing', async () => {
  const { edge, warnings } = await open()
  const half = '😀'.slice(0, 1)
  const wrong: readonly (readonly [act: () => unknown, message: RegExp])[] = [
    [() => edge.register(''), /must not be empty/],
    [() => edge.counter(7 as unknown as string), /must be a string, not number/],
    [() => edge.set('a').add(''), /must not be empty/],
    [() => edge.register(half).put('a'), /lone surrogate/],
    [() => edge.counter(half).add(), /lone surrogate/],
    [() => edge.set('a').add(half), /lone surrogate/],
    [() => edge.counter('a').add(0.5), /must be an integer/],
    [() => edge.counter('a').add(Promise.resolve(1) as unknown as number), /is a promise/],
  ]
  for (const [act, message] of wrong) assert.throws(act, { ...INVALID, message })
  assert.equal(edge.state.unsent, 0)
  edge.set('a').delete(half)
  const own = { stringify: (value: unknown) => JSON.stringify(value), parse: (text: string) => text }
  edge.register<unknown>('a', { ...own, stringify: () => 'its own way' }).put(new Map([['a', 1]]))
  edge.register<unknown>('a', JSON).put({ plain: true })
  assert.deepEqual(warnings, [])
  assert.throws(() => edge.register<unknown>('a', own).put(new Map([['a', 1]])), /of the type Map/)
})

test('close keeps unsent writes, forget needs force to drop them, and both block new writes', async () => {
  for (const end of ['close', 'forget', 'force']) {
    const store = createTestStore()
    const { edge, calls, tell, answer } = await open({ store })
    edge.register('a').put('unsent')
    await assert.rejects(edge.forget(), { ...INVALID, message: /1 writes are not sent yet/ })
    if (end === 'forget') {
      tell()
      await answer({ results: [{ run: '5', number: '1' }] })
    }
    let isClosed = false
    store.close = (done) => {
      isClosed = true
      done()
    }
    await (end === 'close' ? edge.close() : edge.forget(end === 'force' ? { force: true } : undefined))
    assert.throws(() => edge.register('a').put('late'), { ...INVALID, message: /was closed/ })
    assert.deepEqual([isClosed, calls[0]?.isEnded, store.records.size > 0], [true, true, end === 'close'])
  }
})

const listRefused = ({ state }: Edge): readonly string[] => state.refused.map(({ name, value }) => `${name} ${value}`)

test('a write stays unsent until a server gives its result, and `trouble` says why', async () => {
  const result = { run: '5', number: '1' }
  const bodies = [
    {},
    { message: 'Slow down' },
    [],
    { results: [result] },
    { results: [{}, {}] },
    { results: [1, null] },
  ]
  const responses = bodies.flatMap((body) => [200, 401, 429].map((status) => [status, body] as const))
  for (const [status, body] of [...responses, [503, { results: [result, result] }] as const]) {
    const { edge, calls, tell } = await open()
    edge.register('a').put('text')
    edge.counter('a').add()
    tell()
    calls[1]?.onLine(JSON.stringify(body))
    calls[1]?.onEnd(status, 'refused')
    assert.deepEqual([edge.state.unsent, listRefused(edge)], [2, []], `${status} ${JSON.stringify(body)}`)
    assert.match(edge.state.trouble ?? '', status === 200 ? /not from a Skein server/ : /^\d+: refused/)
  }
})

test('foreign JSON in the pull stream changes nothing', async () => {
  for (const result of [{}, null, 'error', false, [], { whole: true, reset: true }]) {
    const { edge, calls, tell } = await open()
    tell({ a: ['text'] })
    edge.counter('a').add()
    calls[0]?.onLine(JSON.stringify({ result }))
    assert.deepEqual([edge.register('a').value, edge.state.unsent, edge.state.online], ['text', 1, false])
  }
})

test('a token that no server has accepted is replaced after any failure', async () => {
  for (const page of ['<html>\r\n</html>', 'Bad gateway', '服务不可用'])
    for (const status of [undefined, 200, 431, 502]) {
      const tokens = [page, 'valid\n']
      const { edge, calls } = await open({}, { token: () => tokens.shift() ?? '' })
      calls[0]?.onEnd(status, 'failed')
      edge.connect()
      await turn()
      assert.equal(calls.at(-1)?.token, 'valid')
    }
})

test('`sent` rejects although the refusal is dismissed first, and if the write is forgotten, but not at close', async () => {
  for (const isForgotten of [false, true]) {
    const { edge, tell, answer } = await open()
    edge.subscribe(() => edge.state.refused[0]?.dismiss())
    const [accepted, refused] = [edge.register('a1').put('text'), edge.register('a2').put('text')]
    tell()
    await answer({ results: [{ run: '5', number: '1' }, { refusal: 'not yours' }] })
    const unsent = edge.register('a3').put('text')
    await (isForgotten ? edge.forget({ force: true }) : edge.close())
    await accepted.sent
    await assert.rejects(refused.sent, { code: 'permission-denied' })
    if (isForgotten) await assert.rejects(unsent.sent, { code: 'outcome-unknown' })
    else assert.equal(await Promise.race([unsent.sent, turn('pending')]), 'pending')
  }
})

test('an element that the application pushes to a result appears in no later read', async () => {
  const { edge } = await open()
  edge.set('a1').add('kept')
  for (const name of ['a1', 'a2']) (edge.set(name).values as string[]).push('draft')
  assert.deepEqual([edge.set('a1').values, edge.register('a3').value, edge.state.refused], [['kept'], undefined, []])
})

test('a subscriber can retry all refused writes, each once', async () => {
  const { edge, tell, answer } = await open()
  for (const amount of [1, 10, 100]) edge.counter('a').add(amount)
  const listed: number[] = []
  tell()
  edge.subscribe(() => {
    listed.push(edge.state.refused.length)
    for (const refusal of edge.state.refused) refusal.retry()
  })
  await answer({ results: Array.from({ length: 3 }, () => ({ refusal: 'the space is full' })) })
  assert.deepEqual([listed, edge.counter('a').value, edge.state.unsent], [[3, 0], 111, 3])
})

test('a read returns the same object until its value changes', async () => {
  const { edge, tell, answer } = await open()
  const readAll = (): readonly unknown[] => {
    const plan = edge.register('a1', JSON)
    return [
      plan.value,
      plan.values,
      edge.register('a1').values,
      edge.set('a2').values,
      edge.names(),
      edge.state.refused,
      edge.state,
    ]
  }
  const changedBy = async (act: () => unknown): Promise<readonly number[]> => {
    const before = readAll()
    await act()
    return readAll().flatMap((result, index) => (result === before[index] ? [] : index))
  }
  assert.deepEqual(await changedBy(() => undefined), [])
  assert.deepEqual(await changedBy(() => tell({ a1: ['{"days":3}'] })), [0, 1, 2, 4, 6])
  assert.deepEqual(await changedBy(() => edge.set('a2').add('north')), [3, 4, 6])
  assert.deepEqual(await changedBy(tell), [])
  assert.deepEqual(await changedBy(() => answer({ results: [{ refusal: 'no' }] })), [3, 4, 5, 6])
  const many = Array.from({ length: 2_000 }, (_, i) => `a/${i}`)
  tell(Object.fromEntries(many.map((name) => [name, ['text']])))
  assert.deepEqual(await changedBy(() => many.map((name) => edge.register(name).value)), [])
})

test('an object that was modified for a refused write is not read again', async () => {
  const { edge, tell, answer } = await open()
  tell({ a: ['{"days":3}'] })
  const plan = edge.register<object>('a', JSON)
  plan.put(Object.assign(plan.value ?? {}, { days: 4 }))
  await answer({ results: [{ refusal: 'no' }] })
  assert.deepEqual(plan.value, { days: 3 })
})

test('names lists what has a value, with unsent writes, by prefix and type', async () => {
  const { edge, tell } = await open()
  tell({ 'a/é': ['text'], 'a/deleted': ['text'], ab: ['text'] })
  edge.register('a/deleted').delete()
  edge.counter('a/count').add(0)
  for (const element of ['x', 'y']) edge.set('a/é').add(element)
  assert.deepEqual(
    [edge.names(), edge.names('a/'), edge.names('', 'set'), edge.names('b')],
    [['a/count', 'a/é', 'ab'], ['a/count', 'a/é'], ['a/é'], []],
  )
  for (const act of [() => edge.names({ prefix: 'a' } as never), () => edge.names('', 'map' as never)])
    assert.throws(act, INVALID)
})
