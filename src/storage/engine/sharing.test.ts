/** Deterministic interleavings of a shared reader with the engine, which may move at any access to the store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, groupId, latin1, logIndex, ok } from '../../platform/base/index.ts'
import { META_SLOT, type Store, type World } from '../../platform/world/index.ts'
import { nodeSharedMemory } from '../../platform/world/node/index.ts'
import { openLayeredEngine } from './layered.ts'
import { SharedReader } from './shared-reader.ts'
import type { Engine, ReadOnlyStore } from './types.ts'

type Model = ReadonlyMap<number, number>

const KEYS = 40
const GROUP = groupId(1)
const [START, END] = [Uint8Array.of(16, 0, 1), Uint8Array.of(16, 0, 2)]
/** The last is the end of their kind. */
const keyAt = (n: number): Uint8Array => (n === KEYS ? Uint8Array.of(16, 0, 1, 5) : Uint8Array.of(16, 0, 1, 4, n))
const ignore = (): void => undefined

/** An engine whose commits become visible, and call back, in separate steps. */
class SteppedEngine {
  readonly engine: Engine
  readonly steps: (() => void)[] = []
  /** The expected content after each batch. */
  readonly history: Model[] = [new Map()]
  disk: ReadonlyMap<string, Uint8Array> = new Map()
  /** Called at each access of a reader to the store. */
  onAccess: () => void = ignore
  isPinned = false

  constructor() {
    const store = {
      maxKeyBytes: 100,
      slots: 3,
      path: () => 'file',
      get: () => undefined,
      read: () => [],
      commit: this.#commit,
      compact: (done: Parameters<Store['compact']>[0]) => this.steps.push(() => done(ok())),
    } as unknown as Store
    const world = {
      clock: { monotonicMs: () => 0, setTimer: () => ({ cancel: ignore }) },
      sharedMemory: nodeSharedMemory,
      random: { fraction: () => 0 },
      endOfTurn: (callback: () => void) => this.steps.push(callback),
    } as unknown as World
    const limits = { checkpointBytes: 1e9, checkpointDelayMs: 1, maxOverlayBytes: 1e9 }
    const opened = openLayeredEngine(
      world,
      { directory: '', ...limits, onPressure: ignore, onDurable: ignore },
      store,
      '',
    )
    assert.ok(opened.ok)
    this.engine = opened.value
  }

  readonly #commit: Store['commit'] = (write, done) => {
    const changes: [string, Uint8Array | undefined][] = []
    const put = (slot: number, key: Uint8Array, value?: Uint8Array): void => {
      if (slot !== META_SLOT) changes.push([latin1(key), value])
    }
    write({ put, remove: put, clear: ignore })
    const apply = (): void => {
      const next = new Map(this.disk)
      for (const [name, value] of changes)
        if (value === undefined) next.delete(name)
        else next.set(name, value)
      this.disk = next
    }
    this.steps.push(apply, () => done(ok()))
  }

  write(changes: readonly (readonly [n: number, value: number | undefined])[], sizeBytes: number = 1): void {
    const next = new Map(this.history.at(-1))
    this.engine.applyBatch(GROUP, logIndex(this.history.length), (writer) => {
      for (const [n, value] of changes) {
        if (value === undefined) writer.remove(keyAt(n))
        else writer.put(keyAt(n), new Uint8Array(sizeBytes).fill(value))
        if (value === undefined) next.delete(n)
        else next.set(n, value)
      }
      this.history.push(next)
    })
  }

  settle(): void {
    while (this.steps.length > 0) this.steps.shift()?.()
  }

  /** It publishes the number of batches. */
  share(): SharedReader | undefined {
    const describe = (numbers: Float64Array): boolean => (numbers[0] = this.history.length) > 0
    const share = this.engine.share?.({
      interval: { start: START, end: END },
      has: () => true,
      describe,
      onEnd: ignore,
    })
    return (
      share &&
      new SharedReader(
        nodeSharedMemory,
        share.location,
        () => true,
        () => this.#openForReading(),
      )
    )
  }

  #openForReading(): ReadOnlyStore {
    let view = this.disk
    const seen = (): typeof view => {
      this.onAccess()
      if (!this.isPinned) view = this.disk
      this.isPinned = true
      return view
    }
    const inOrder = (): string[] => [...seen().keys()].toSorted()
    return {
      peek: (_slot, key) => seen().get(latin1(key)),
      read(_slot, from, { reverse, exclusive, limit }) {
        const names = inOrder().filter((name) => (name === latin1(from) ? !exclusive : name < latin1(from) === reverse))
        const first = (reverse ? names.toReversed() : names).slice(0, limit)
        return first.map((name) => ({ key: keyAt(name.charCodeAt(4)), value: view.get(name) ?? EMPTY }))
      },
      count: (_slot, start, end) => inOrder().filter((name) => name >= latin1(start) && name < latin1(end)).length,
      release: () => (this.isPinned = false),
      close: ignore,
    }
  }
}

type Query = { readonly from: number; readonly to: number; readonly reverse: boolean; readonly keys: readonly number[] }

function readAll(reader: SharedReader, { from, to, reverse, keys }: Query): unknown {
  try {
    const pairs = []
    for (const cursor = reader.scan(keyAt(from), keyAt(to), { reverse }); cursor.next();)
      pairs.push([cursor.key[4], cursor.value[0]])
    return [pairs, reader.count(keyAt(from), keyAt(to), undefined), keys.map((n) => reader.get(keyAt(n))?.[0])]
  } catch (error) {
    return error
  }
}

function expectedOf(model: Model, { from, to, reverse, keys }: Query): unknown {
  const pairs = [...model].filter(([n]) => n >= from && n < to).toSorted(([a], [b]) => (reverse ? b - a : a - b))
  return [pairs, pairs.length, keys.map((n) => model.get(n))]
}

function play(seed: number, rounds: number, totals: { checked: number; discarded: number }): void {
  let state = seed
  const any = (below: number): number =>
    Math.floor(((state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0) / 2 ** 32) * below)
  const stepped = new SteppedEngine()
  const move = (count: number): void => {
    for (let left = count; left > 0; left--) {
      const choice = any(10)
      if (choice === 0) stepped.engine.checkpoint(ignore)
      else if (choice < 6) stepped.steps.shift()?.()
      else stepped.write(Array.from({ length: 1 + any(3) }, () => [any(KEYS), any(3) === 0 ? undefined : any(256)]))
    }
  }
  move(any(30))
  // Random moves seldom stop in a checkpoint that has no write after it.
  if (any(2) === 0) {
    stepped.engine.checkpoint(ignore)
    for (let steps = any(4); steps > 0; steps--) stepped.steps.shift()?.()
  }
  const reader = stepped.share() as SharedReader
  stepped.onAccess = () => move(any(12) === 0 ? any(8) : 0)
  for (let round = 0; round < rounds; round++) {
    move(any(4))
    if (reader.refresh() !== 'readable') continue
    assert.equal(reader.owner[0], stepped.history.length, `seed ${seed}, round ${round}`)
    const model = stepped.history.at(-1) as Model
    const query = { from: any(20), to: 20 + any(21), reverse: any(2) === 0, keys: [any(KEYS), any(KEYS), any(KEYS)] }
    const found = readAll(reader, query)
    const isValid = reader.finish()
    assert.equal(stepped.isPinned, false)
    if (isValid) assert.deepEqual(found, expectedOf(model, query), `seed ${seed}, round ${round}`)
    totals[isValid ? 'checked' : 'discarded']++
  }
}

test('a read that is not discarded sees exactly the newest published state', () => {
  const totals = { checked: 0, discarded: 0 }
  for (let seed = 1; seed <= 10; seed++) play(seed, 300, totals)
  assert.ok(totals.checked > 1_500 && totals.discarded > 150, JSON.stringify(totals))
})

test('a share may begin in any state of a checkpoint', () => {
  const totals = { checked: 0, discarded: 0 }
  for (let seed = 1; seed <= 50; seed++) play(7_919 * seed, 10, totals)
  assert.ok(totals.checked > 100, JSON.stringify(totals))
})

test('a checkpoint that begins during a read discards it', () => {
  const stepped = new SteppedEngine()
  const reader = stepped.share() as SharedReader
  assert.equal(reader.refresh(), 'readable')
  stepped.write([[1, 7]])
  stepped.engine.checkpoint(ignore)
  while (stepped.disk.size === 0 && stepped.steps.length > 0) stepped.steps.shift()?.()
  assert.deepEqual([reader.peek(keyAt(1))?.[0], reader.finish()], [7, false])
})

test('a memtable that overflows its shared memory is not read until it is flushed', () => {
  const stepped = new SteppedEngine()
  const reader = stepped.share() as SharedReader
  stepped.write(
    [
      [1, 7],
      [2, 8],
    ],
    11 * 1_048_576,
  )
  assert.equal(reader.refresh(), 'unavailable')
  stepped.engine.checkpoint(ignore)
  assert.equal(reader.refresh(), 'unavailable')
  stepped.settle()
  assert.deepEqual([reader.refresh(), reader.peek(keyAt(2))?.[0]], ['readable', 8])
})

function assertEndsShare(begin: (engine: Engine) => void): void {
  const stepped = new SteppedEngine()
  const reader = stepped.share() as SharedReader
  assert.equal(reader.refresh(), 'readable')
  begin(stepped.engine)
  assert.deepEqual([reader.finish(), reader.refresh(), stepped.share()], [false, 'ended', undefined])
  stepped.settle()
  assert.deepEqual([reader.refresh(), stepped.share()?.refresh()], ['ended', 'readable'])
}

test('a restore ends a share and the read in progress, and admits no other meanwhile', () =>
  assertEndsShare((engine) => engine.openRestore(GROUP, START, END).commit(logIndex(9), ignore)))

test('an erasure ends a share and the read in progress, and admits no other meanwhile', () =>
  assertEndsShare((engine) => engine.erase(GROUP, START, END, ignore)))

test('a defragmentation ends a share and the read in progress, and admits no other meanwhile', () =>
  assertEndsShare((engine) => engine.defragment(ignore)))
