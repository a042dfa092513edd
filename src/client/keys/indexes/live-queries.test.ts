/** Live queries that come and go, over watches that start late, break, and lose previous values to a compaction. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { EMPTY, failure, SkeinError, text, utf8 } from '../../../platform/base/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { encodeField, layoutOfIndex, successor } from '../../../protocol/wire/index.ts'
import { LiveQueries, type LiveHost } from './live-queries.ts'
import type { LiveSpec } from './shared-query.ts'

type Row = { readonly a: number; readonly b: number }
type Wanted = { readonly prefix: string; readonly field: keyof Row; readonly value: number }

/** It has the events from its start on. */
class Watch {
  readonly prefix: string
  readonly signal: AbortSignal
  readonly started: Promise<void>
  readonly #batches: (object | Error)[] = []
  #onStarted = (): void => {}
  #wake = (): void => {}
  state: 'starting' | 'open' | 'broken' = 'starting'

  constructor({ key, signal }: Parameters<LiveHost['watch']>[0]) {
    this.prefix = text(key)
    this.signal = signal
    this.started = new Promise((resolve) => (this.#onStarted = resolve))
  }

  start(): void {
    if (this.state === 'starting') this.state = 'open'
    this.#onStarted()
  }

  send(batch: object | Error): void {
    if (this.state !== 'open') return
    if (batch instanceof Error) this.state = 'broken'
    this.#batches.push(batch)
    this.#wake()
  }

  async *[Symbol.asyncIterator](): AsyncIterator<object> {
    while (!this.signal.aborted) {
      const batch = this.#batches.shift()
      if (batch instanceof Error) throw batch
      if (batch === undefined) await new Promise<void>((resolve) => (this.#wake = resolve))
      else yield batch
    }
  }
}

class Store {
  readonly watches: Watch[] = []
  readonly #rows = new Map<string, Row>()
  #revision = 1

  write(key: string, row: Row | undefined, isCompacted: boolean): void {
    const before = this.#rows.get(key)
    if (row === undefined && before === undefined) return
    const modRevision = ++this.#revision
    const kvOf = (one: Row | undefined) => ({
      key: utf8(key),
      value: one ? utf8(JSON.stringify(one)) : EMPTY,
      modRevision,
    })
    const kv = { ...kvOf(row), version: row === undefined ? 0 : before === undefined ? 1 : 2 }
    if (row === undefined) this.#rows.delete(key)
    else this.#rows.set(key, row)
    const event = { kv, prevKv: before === undefined || isCompacted ? undefined : kvOf(before) }
    for (const watch of this.watches) if (key.startsWith(watch.prefix)) watch.send({ events: [event] })
  }

  matches({ prefix, field, value }: Wanted) {
    const found = [...this.#rows].filter(([key, row]) => key.startsWith(prefix) && row[field] === value)
    return found
      .map(([key, row]) => ({ keyBytes: utf8(key), bytes: utf8(JSON.stringify(row)) }))
      .toSorted((x, y) => text(x.keyBytes).localeCompare(text(y.keyBytes)))
  }

  specOf(wanted: Wanted): LiveSpec<Row> {
    const definition = { prefix: utf8(wanted.prefix), fields: [wanted.field] }
    const from = encodeField(wanted.value) ?? ''
    const intervals = [{ from, to: successor(from) }]
    const read = async () => ({
      page: { entries: this.matches(wanted), revision: this.#revision } as never,
      windows: intervals,
    })
    const matching = { intervals, hasTerms: () => true, accepts: undefined }
    return {
      definition,
      layout: layoutOfIndex(definition),
      name: `${wanted.value}`,
      isCounted: false,
      read,
      ...matching,
    }
  }
}

async function checkSubscriptions(dice: Dice, reach: Reach): Promise<void> {
  const [clock, store] = [manualClock(), new Store()]
  const { watches } = store
  const watch: LiveHost['watch'] = (options) => watches[watches.push(new Watch(options)) - 1] as never
  const live = new LiveQueries({ world: { clock }, watch } as unknown as LiveHost)
  const subscriptions = new Set<{ wanted: Wanted; shown: unknown; leave: () => void }>()
  const pass = async (ms: number): Promise<void> => {
    await setImmediate()
    clock.advance(ms)
    await setImmediate()
  }
  const subscribe = (): void => {
    const wanted = { prefix: dice.pick('p/', 'p/', 'q/'), field: dice.pick('a', 'b'), value: dice.between(0, 1) }
    const subscription = { wanted, shown: undefined as unknown, leave() {} }
    const onPage = ({ entries }: { readonly entries: unknown }): void => void (subscription.shown = entries)
    subscription.leave = live.add(store.specOf(wanted), { onPage, onError: assert.ifError })
    subscriptions.add(subscription)
  }
  for (let round = 0; round < 12; round++) {
    for (let step = 0; step < 4; step++) {
      if (dice.chance(0.4)) subscribe()
      for (const one of dice.subset([...subscriptions], 0.1)) if (subscriptions.delete(one)) one.leave()
      for (const one of dice.subset(watches, 0.3)) one.start()
      for (const one of dice.subset(watches, 0.05))
        one.send(new SkeinError({ ...failure('no-leader', 'lost'), retryable: true }))
      await pass(dice.pick(0, 250))
      const row = dice.chance(0.7) ? { a: dice.between(0, 2), b: dice.between(0, 2) } : undefined
      store.write(dice.pick('p/1', 'p/2', 'q/1'), row, dice.chance(0.15))
    }
    await pass(250)
    for (const one of watches) one.start()
    await pass(250)
    for (const { wanted, shown } of subscriptions) assert.deepEqual(shown, store.matches(wanted))
    const watched = watches
      .filter(({ state, signal }) => state === 'open' && !signal.aborted)
      .map(({ prefix }) => prefix)
    const followed = new Set(Array.from(subscriptions, ({ wanted }) => wanted.prefix))
    assert.deepEqual(watched.toSorted(), [...followed].toSorted(), 'one watch for each prefix in use')
  }
  for (const { state, signal } of watches) reach(signal.aborted ? 'closed' : state)
}

test('every subscriber catches up with the records, and a prefix is watched only while it has one', async () => {
  await checkCases({ word: 'live-queries.test', count: 30, reaches: ['closed', 'broken'] }, checkSubscriptions)
})

test('queries are shared only if their filters and schemas are the same objects', () => {
  const [live, one, other] = [new LiveQueries({} as LiveHost), {}, {}]
  assert.deepEqual(
    [one, other, undefined, one].map((target) => live.identityOf(target)),
    [1, 2, 0, 1],
  )
})
