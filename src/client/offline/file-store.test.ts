/** Tests the file store on a simulated disk that fills up, fails and loses power. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text as textOf, utf8, type Result } from '../../platform/base/index.ts'
import { drawsOf, SEED } from '../../replication/crdt/random.testkit.ts'
import { createSimulation, type SimProcess, type Simulation } from '../../lab/index.ts'
import { openRecordFile } from './file-store.ts'
import { createMemoryStore } from './memory-store.ts'
import type { Store } from './types.ts'

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 60)
type Records = ReadonlyMap<string, string>

function settle<T>(simulation: Simulation, start: (done: (result: T) => void) => void): T {
  const results: T[] = []
  start((result) => results.push(result))
  simulation.run({ until: () => results.length > 0 })
  assert.equal(results.length, 1)
  return results[0] as T
}

function open(
  simulation: Simulation,
  { world }: SimProcess,
  limit: { readonly limitBytes?: number } = {},
): { readonly store: Store; readonly records: Records } {
  const { disk, checksum } = world
  const opened = settle<Result<Store>>(simulation, (done) =>
    openRecordFile({ disk, checksum, directory: 'notes', ...limit }, done),
  )
  assert.ok(opened.ok)
  const records = settle<Records | undefined>(simulation, (done) => opened.value.load(done))
  assert.ok(records)
  return { store: opened.value, records }
}

function applied(records: Records, changes: ReadonlyMap<string, string | undefined>): Records {
  const after = new Map(records)
  for (const [name, text] of changes) {
    if (text === undefined) after.delete(name)
    else after.set(name, text)
  }
  return after
}
const shown = (records: Records): string =>
  JSON.stringify(Array.from(records, ([name, text]) => `${name} ${text}`).toSorted())

function tell(seed: number): void {
  const draw = drawsOf(seed)
  const pick = (count: number): number => Math.floor(draw() * count)
  const simulation = createSimulation({ seed })
  const phone = simulation.process('phone')
  let { store, records } = open(simulation, phone)
  /** Other valid states, from commits with unknown outcome. */
  let possible = new Set([shown(records)])
  let heal = (): void => undefined
  for (let step = 0; step < 60; step++) {
    const drawn = pick(10)
    if (drawn === 0) {
      heal()
      heal =
        pick(2) === 0
          ? phone.disk.impair({ capacityBytes: phone.disk.usedBytes + pick(300) })
          : phone.disk.impair({ failing: { operations: ['write', 'datasync', 'replace', 'truncate'], chance: 0.5 } })
    } else if (drawn === 1) {
      heal()
      heal = () => undefined
    } else if (drawn === 2) {
      heal()
      heal = () => undefined
      phone.crash()
      phone.restart()
      const again = open(simulation, phone)
      assert.ok(possible.has(shown(again.records)), `SKEIN_SEED=${seed} SKEIN_SEEDS=1`)
      store = again.store
      records = again.records
      possible = new Set([shown(records)])
    } else {
      // Some values are large enough to trigger compaction.
      const length = seed % 10 === 0 && pick(3) === 0 ? 100_000 : pick(200)
      const text = pick(4) === 0 ? undefined : 'x'.repeat(length) + String(step)
      const changes = new Map([
        [`write ${pick(6)}`, text],
        ['last', String(step)],
      ])
      const isStored = settle<boolean | undefined>(simulation, (done) => store.commit(changes, done))
      const after = applied(records, changes)
      if (isStored === true) {
        records = after
        possible = new Set([shown(after)])
      } else if (isStored === undefined) possible.add(shown(after))
    }
  }
}

test('commits survive a power loss, and those rejected by a full disk do not', () => {
  for (let seed = SEED; seed < SEED + SEEDS; seed++) tell(seed)
})

type Scene = ReturnType<typeof open> & {
  readonly simulation: Simulation
  readonly phone: SimProcess
  readonly set: (name: string, text: string | undefined) => boolean | undefined
  /** Returns what the store has after a loss of power. */
  readonly afterCrash: () => Record<string, string>
  /** Counts of file opens, closes and rewrites. */
  readonly calls: { open: number; close: number; replace: number }
}

function begin(seed = 1): Scene {
  const simulation = createSimulation({ seed })
  const phone = simulation.process('phone')
  const { world } = phone
  const calls = { open: 0, close: 0, replace: 0 }
  const disk = Object.create(world.disk) as typeof world.disk
  disk.replace = (...all) => void (++calls.replace && world.disk.replace(...all))
  disk.open = (path, options, done) =>
    world.disk.open(path, options, (opened) => {
      if (opened.ok) {
        const close = opened.value.close.bind(opened.value)
        calls.open++
        opened.value.close = (closed) => void (++calls.close && close(closed))
      }
      done(opened)
    })
  const { store, records } = open(simulation, { world: { ...world, disk } } as SimProcess)
  const set: Scene['set'] = (name, text) => settle(simulation, (done) => store.commit(new Map([[name, text]]), done))
  const afterCrash = (): Record<string, string> => {
    phone.crash()
    phone.restart()
    return Object.fromEntries(open(simulation, phone).records)
  }
  return { simulation, phone, store, records, set, afterCrash, calls }
}

test('the file stays within four times the live data, is rarely compacted, and is opened once', () => {
  for (const keptBytes of [0, 200_000]) {
    const { phone, set, calls, afterCrash } = begin()
    set('kept', 'k'.repeat(keptBytes))
    const mostBytes = Math.max(262_144, 4 * (keptBytes + 20_000))
    for (let i = 0; i < 100; i++) {
      assert.equal(set('title', String(i).padEnd(20_000)), true)
      assert.ok(phone.disk.usedBytes < mostBytes + 30_000 && calls.open - calls.close <= 1)
    }
    assert.ok(calls.replace <= (keptBytes === 0 ? 8 : 3) && calls.open <= calls.replace + 1, JSON.stringify(calls))
    const found = afterCrash()
    assert.deepEqual([found['kept']?.length, found['title']?.trim()], [keptBytes, '99'])
  }
})

test('a commit still appends when the disk has no space for compaction', () => {
  const { phone, set, afterCrash } = begin()
  set('kept', 'k'.repeat(50_000))
  set('gone', 'g'.repeat(300_000))
  set('gone', undefined)
  phone.disk.impair({ capacityBytes: phone.disk.usedBytes + 10_000 })
  assert.deepEqual([set('small', 's'), set('large', 'l'.repeat(20_000)), set('last', 'l')], [true, false, true])
  assert.deepEqual(Object.keys(afterCrash()), ['kept', 'small', 'last'])
})

test('store operations are serialized, and clear removes everything', () => {
  const { simulation, store } = begin()
  for (const one of [store, createMemoryStore()]) {
    const told: unknown[] = []
    const load = (): void => one.load((records) => told.push(records && Object.fromEntries(records)))
    const commit = (changes: Record<string, string | undefined>): void => {
      const asked = new Map(Object.entries(changes))
      one.commit(asked, (isStored) => told.push(isStored))
      asked.clear()
    }
    commit({ a: '1', b: '2' })
    commit({ a: undefined })
    load()
    one.clear(() => told.push('cleared'))
    commit({ c: '3' })
    load()
    one.close(() => told.push('closed'))
    simulation.run({ until: () => told.length === 7 })
    assert.deepEqual(told, [true, true, { b: '2' }, 'cleared', true, { c: '3' }, 'closed'])
  }
})

test('a clear and later commits survive a power loss', () => {
  for (let seed = 1; seed <= 12; seed++) {
    const { simulation, store, set, afterCrash } = begin(seed)
    set('secret', 'a')
    settle<void>(simulation, (done) => store.clear(done))
    if (seed % 2 === 0) set('new', 'b')
    assert.deepEqual(afterCrash(), seed % 2 === 0 ? { new: 'b' } : {})
  }
})

test('the directory is locked until the store is closed', () => {
  const { simulation, phone, store, set, calls } = begin()
  set('a', '1')
  const second = settle<Result<Store>>(simulation, (done) =>
    openRecordFile({ disk: phone.world.disk, checksum: phone.world.checksum, directory: 'notes' }, done),
  )
  assert.equal(second.ok || second.error.code, 'data-in-use')
  settle<void>(simulation, (done) => store.close(done))
  assert.deepEqual([calls.close, open(simulation, phone).records], [1, new Map([['a', '1']])])
})

test('a corrupt line truncates the file permanently', () => {
  const damages: readonly ((line: string) => string)[] = [
    (line) => line.replace('"2"', '"7"'),
    (line) => line.slice(line.indexOf(' ')),
    (line) => line.replace(' ', '_'),
  ]
  for (const damage of damages) {
    const { simulation, phone, store, set, afterCrash } = begin()
    for (const [name, value] of Object.entries({ a: '1', b: '2', c: '3' })) set(name, value)
    settle<void>(simulation, (done) => store.close(done))
    const { disk } = phone.world
    const read = settle<Result<Uint8Array>>(simulation, (done) => disk.readWhole('notes/records', 1_000, done))
    assert.ok(read.ok)
    const lines = textOf(read.value)
      .split('\n')
      .map((line, place) => (place === 1 ? damage(line) : line))
    settle(simulation, (done) => disk.replace('notes/records', [utf8(lines.join('\n'))], done))
    const next = open(simulation, phone)
    assert.deepEqual(next.records, new Map([['a', '1']]))
    // This line has the length of the damaged one.
    settle(simulation, (done) => next.store.commit(new Map([['b', '2']]), done))
    assert.deepEqual(afterCrash(), { a: '1', b: '2' })
  }
})

test('a file that cannot be read is not taken for an empty one', () => {
  const { simulation, phone, store, set } = begin()
  set('a', '1')
  phone.disk.impair({ failing: { operations: ['open', 'read'], chance: 1 } })
  assert.equal(
    settle(simulation, (done) => store.load(done)),
    undefined,
  )
})

test('the file never outgrows the limit with which it is read', () => {
  const simulation = createSimulation({ seed: 1 })
  const process = simulation.process('device')
  const limit = { limitBytes: 2_500 }
  const { store } = open(simulation, process, limit)
  const put = (name: string, letter: string): boolean | undefined =>
    settle<boolean | undefined>(simulation, (done) => store.commit(new Map([[name, letter.repeat(1_000)]]), done))
  const stored = [put('a', '1'), put('b', '2'), put('b', '3'), put('c', '4'), put('a', '5')]
  assert.deepEqual(stored, [true, true, true, false, true])
  settle<void>(simulation, (done) => store.close(done))
  const { records } = open(simulation, process, limit)
  assert.deepEqual(Object.fromEntries(records), { a: '5'.repeat(1_000), b: '3'.repeat(1_000) })
})
