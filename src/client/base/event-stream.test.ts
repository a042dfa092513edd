/** Random values, reads, pauses and endings of a response, against what its browser and its source must see. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { checkCases, type Dice, type Reach } from '../../platform/base/cases.testkit.ts'
import { text } from '../../platform/base/index.ts'
import { endOfStream } from '../../platform/world/index.ts'
import { manualClock } from '../../platform/world/manual-clock.testkit.ts'
import { eventStream, withHeartbeatClock, withSharedJson } from './event-stream.ts'
import { HOLD_FOR_STREAM } from './following-lifetime.ts'

const HEARTBEAT = ':\n\n'
const ENDINGS = ['done', 'stopped', 'failed', 'aborted', 'cancelled'] as const

/** A source whose pending `next` the test settles. */
function manualSource(isShared: boolean) {
  const clock = manualClock()
  const pending: { resolve(step: IteratorResult<unknown>): void; reject(error: unknown): void }[] = []
  const calls = new Set<string>()
  const iterator: AsyncIterator<unknown> = {
    next: async () => new Promise((resolve, reject) => void pending.push({ resolve, reject })),
    return: async () => (calls.add('return'), { done: true, value: undefined }),
  }
  const values = {
    [Symbol.asyncIterator]: () => iterator,
    close: () => void calls.add('close'),
    ...(isShared && { [HOLD_FOR_STREAM]: () => () => void calls.add('release') }),
  }
  const assertReleased = (): void => {
    assert.deepEqual(calls, new Set(['return', isShared ? 'release' : 'close']))
    assert.equal(clock.pendingTimers(), 0)
  }
  return { values: withHeartbeatClock(values, clock), clock, pending, calls, assertReleased }
}

/** A value, and its JSON. */
const drawValue = (dice: Dice, n: number) =>
  dice.pick(
    [n, `${n}`],
    [undefined, 'null'],
    ['a\nb', '"a\\nb"'],
    [{ all: new Map([['n', n]]) }, `{"all":{"n":${n}}}`],
    [withSharedJson({ n }, { n }), `{"n":${n}}`],
  )

async function checkStream(dice: Dice, reach: Reach): Promise<void> {
  const { values, clock, pending, calls, assertReleased } = manualSource(dice.chance(0.5))
  const request = new AbortController()
  const shape = dice.pick('plain', 'mapped', 'edited', 'combined')
  const edit = (value: unknown): unknown =>
    value instanceof Object && 'n' in value ? Object.assign(value, { n: -1 }) : value
  const map = { mapped: async (value: unknown) => [value], edited: edit, plain: undefined, combined: undefined }[shape]
  const messageOf = (json: string): string => {
    const combined = json === 'null' ? '{}' : `{"one":${json}}`
    return `data: ${{ plain: json, mapped: `[${json}]`, edited: json.replace(/^{"n":\d+/, '{"n":-1'), combined }[shape]}\n\n`
  }
  const source = shape === 'combined' ? { one: values } : values
  const response = eventStream(source as typeof values, { signal: request.signal, ...(map && { map }) })
  const reader = (response.body as ReadableStream<Uint8Array>).getReader()
  const read = async (): Promise<string> =>
    reader.read().then(({ value }) => (value === undefined ? 'end' : text(value)), String)
  const beginRead = async (): Promise<{ readonly chunk: Promise<string> }> => {
    assert.equal(pending.length, 0, 'the source is read only for the browser')
    const chunk = read()
    await setImmediate()
    assert.equal(pending.length, 1)
    return { chunk }
  }

  for (let n = dice.between(0, 4); n > 0; n--) {
    let { chunk } = await beginRead()
    const quietMs = dice.pick(0, 4_999, 5_000, 120_000)
    clock.advance(quietMs)
    // One for the waiting read, and at most one that is buffered.
    for (let beats = Math.min(2, Math.floor(quietMs / 5_000)); beats > 0; beats--, chunk = read())
      assert.equal(await chunk, HEARTBEAT)
    const [value, json] = drawValue(dice, n)
    pending.shift()?.resolve({ value })
    assert.equal(await chunk, messageOf(json))
    await setImmediate()
    assert.deepEqual([clock.pendingTimers(), calls.size], [0, 0])
  }

  const ending = dice.pick(...ENDINGS)
  reach(ending)
  const { chunk } = await beginRead()
  if (ending === 'done') pending.shift()?.resolve({ done: true, value: undefined })
  if (ending === 'stopped') pending.shift()?.reject(endOfStream())
  if (ending === 'failed') pending.shift()?.reject(new Error('denied'))
  if (ending === 'aborted') request.abort()
  if (ending === 'cancelled') await reader.cancel()
  assert.equal(await chunk, ending === 'failed' ? 'Error: denied' : 'end')
  assertReleased()
  assert.deepEqual(getEventListeners(request.signal, 'abort'), [])
}

test('a response has each value once, heartbeats while it waits, and releases its source however it ends', async () => {
  await checkCases({ word: 'client/event-stream', count: 150, reaches: ENDINGS }, checkStream)
})

test('a source is released if its response is never read, was aborted already, or is refused', () => {
  for (const isShared of [false, true]) {
    const [unread, aborted, refused] = [manualSource(isShared), manualSource(isShared), manualSource(isShared)]
    eventStream(unread.values)
    unread.clock.advance(59_999)
    assert.equal(unread.calls.size, 0)
    unread.clock.advance(1)
    eventStream(aborted.values, { signal: AbortSignal.abort() })
    assert.throws(() => eventStream(refused.values, { filter: true } as never), { code: 'invalid-request' })
    for (const { assertReleased } of [unread, aborted, refused]) assertReleased()
  }
})

test('anything but live queries is refused, and those beside it are released', () => {
  const { values, calls } = manualSource(true)
  for (const given of [undefined, {}, { values, page: Promise.resolve() }])
    assert.throws(() => eventStream(given as never), { code: 'invalid-request' })
  assert.deepEqual([...calls], ['release'])
})
