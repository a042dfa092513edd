/**
 * Benchmarks the MVCC store on lmdb, in one thread: a random-order load, updates, point reads, ranges, a full count and
 * compaction. It also shows that memory does not grow with the key count. Rates are per second of main-thread CPU time,
 * including GC (wall time outside Linux), and per wall time.
 */
import { readFileSync } from 'node:fs'
import { EMPTY, groupId, logIndex, spaceId } from '../src/platform/base/index.ts'
import { openEngine, type Engine } from '../src/storage/engine/index.ts'
import { openStore, type MvccStore } from '../src/storage/mvcc/index.ts'
import { PUT_DEFAULTS, RANGE_DEFAULTS, type PutRequest, type RangeRequest } from '../src/protocol/etcd/index.ts'
import { openNodeWorld } from '../src/platform/world/node/index.ts'
import { makeDirectory, removeDirectory } from './cleanup.ts'
import { processorMs } from './thread-cpu-time.ts'

const GROUP = groupId(1)
const SPACE = spaceId(0)
const BATCH = 200
const KEYS_PER_SLICE = 2_000
const RECORDS_PER_SLICE = 1_000
const VERSIONED_KEYS = 10_000
const VERSIONS = 50
const MEBIBYTE = 1024 * 1024

type Bench = {
  readonly engine: Engine
  readonly store: MvccStore
  /** Resolves when the engine accepts more writes. */
  readonly relief: () => Promise<void>
}

/** Coprime with every key count used here, so stepping by it visits each key once, in scattered order. */
const STEP = 7_368_787

function key(number: number): Uint8Array {
  const bytes = new Uint8Array(17)
  bytes.set(PREFIX)
  for (let at = bytes.length - 1, rest = number; at >= PREFIX.length; at--) {
    bytes[at] = 48 + (rest % 10)
    rest = Math.floor(rest / 10)
  }
  return bytes
}
const PREFIX = new TextEncoder().encode('users/')

function put(number: number, value: Uint8Array): PutRequest {
  return { ...PUT_DEFAULTS, key: key(number), value }
}

function range(from: Uint8Array, rangeEnd: Uint8Array, options: Partial<RangeRequest> = {}): RangeRequest {
  return {
    ...RANGE_DEFAULTS,
    key: from,
    rangeEnd,
    ...options,
  }
}

async function open(directory: string): Promise<Bench> {
  let relieved: (() => void)[] = []
  const world = openNodeWorld({
    onFail(violation) {
      throw violation
    },
  })
  const engine = await new Promise<Engine>((resolve, reject) => {
    const options = {
      directory,
      checkpointBytes: 16 * MEBIBYTE,
      checkpointDelayMs: 1_000,
      maxOverlayBytes: 64 * MEBIBYTE,
      onPressure(pressed: boolean) {
        if (pressed) return
        for (const go of relieved) go()
        relieved = []
      },
      onDurable() {},
    }
    openEngine('lmdb', world, options, (result) => (result.ok ? resolve(result.value) : reject(result.error)))
  })
  const relief = (): Promise<void> =>
    engine.underPressure ? new Promise((resolve) => relieved.push(resolve)) : new Promise((go) => setImmediate(go))
  return { engine, store: openStore(engine, SPACE), relief }
}

/** Returns a function that formats the rate of `count` operations since this call. */
function stopwatch(): (count: number) => string {
  const processor = processorMs()
  const began = performance.now()
  const rate = (count: number, ms: number): string => `${Math.round((count / ms) * 1_000).toLocaleString('en')}/s`
  return (count) => `${rate(count, processorMs() - processor)} (by the clock ${rate(count, performance.now() - began)})`
}

/** Applies puts in batches, honouring the engine's backpressure. */
async function puts(
  { engine, store, relief }: Bench,
  count: number,
  request: (i: number) => PutRequest,
): Promise<void> {
  for (let from = 0; from < count; from += BATCH) {
    const through = Math.min(count, from + BATCH)
    engine.applyBatch(GROUP, logIndex(engine.appliedIndex(GROUP) + 1), (writer) => {
      for (let i = from; i < through; i++) {
        const result = store.apply({ type: 'put', request: request(i) }, writer)
        if (!result.ok) throw new Error(result.error.message)
      }
    })
    await relief()
  }
}

/** Reads a range in time slices, as the server does. Returns the response and the longest slice. */
function read(store: MvccStore, request: RangeRequest): { readonly body: Uint8Array; readonly longestMs: number } {
  const cursor = store.read(request)
  let longestMs = 0
  if (cursor.step(KEYS_PER_SLICE)) {
    const result = cursor.result()
    if (!result.ok) throw new Error(result.error.message)
    return { body: result.value.body, longestMs }
  }
  for (;;) {
    const at = performance.now()
    const done = cursor.step(KEYS_PER_SLICE)
    longestMs = Math.max(longestMs, performance.now() - at)
    if (done) break
  }
  const at = performance.now()
  const result = cursor.result()
  longestMs = Math.max(longestMs, performance.now() - at)
  if (!result.ok) throw new Error(result.error.message)
  return { body: result.value.body, longestMs }
}

/**
 * Returns the resident memory without mapped files. LMDB maps its file, and the system can take those pages back at any
 * time.
 */
function ownBytes(): number | undefined {
  try {
    const line = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync('/proc/self/status', 'latin1'))
    return line === null ? undefined : Number(line[1]) * 1024
  } catch {
    return undefined
  }
}

function memory(): string {
  const { heapUsed, external, rss } = process.memoryUsage()
  const mib = (bytes: number): string => (bytes / MEBIBYTE).toFixed(0)
  const own = ownBytes()
  const owned = own === undefined ? '' : `, of them own ${mib(own)} MiB, the rest pages of the file`
  return `heap ${mib(heapUsed)} MiB, buffers ${mib(external)} MiB, resident ${mib(rss)} MiB${owned}`
}

export async function benchMvcc(keys: number): Promise<void> {
  const directory = makeDirectory('skein-bench-mvcc-')
  try {
    const bench = await open(directory)
    console.log(
      `Node.js ${process.versions.node}, lmdb engine, ${keys.toLocaleString('en')} keys of 17 bytes; at the start ${memory()}`,
    )
    await load(bench, keys)
    await change(bench, keys)
    point(bench, keys)
    ranges(bench, keys)
    await compact(bench, keys)
    await new Promise<void>((resolve) => bench.engine.checkpoint(() => resolve()))
    console.log(`at the end: ${memory()}, ${(bench.engine.stats().diskBytes / MEBIBYTE).toFixed(0)} MiB on disk`)
    await new Promise<void>((resolve) => bench.engine.close(() => resolve()))
  } finally {
    removeDirectory(directory)
  }
}

async function load(bench: Bench, keys: number): Promise<void> {
  const value = new Uint8Array(32).fill(118)
  const part = Math.ceil(keys / 10)
  for (let from = 0; from < keys; from += part) {
    const count = Math.min(part, keys - from)
    const rates = stopwatch()
    await puts(bench, count, (i) => put(((from + i) * STEP) % keys, value))
    console.log(`loaded ${(from + count).toLocaleString('en')}: ${rates(count)}; ${memory()}`)
  }
}

async function change(bench: Bench, keys: number): Promise<void> {
  const value = new Uint8Array(256).fill(119)
  const count = Math.min(keys, 500_000)
  const rates = stopwatch()
  await puts(bench, count, (i) => put((i * 2 * STEP + 1) % keys, value))
  console.log(`puts of 256 bytes to random keys: ${rates(count)}`)
}

/** Compacts the store and deletes the old versions, as a server does. */
async function compact(bench: Bench, keys: number): Promise<void> {
  const { engine, store, relief } = bench
  const value = new Uint8Array(100).fill(120)
  const versioned = Math.min(keys, VERSIONED_KEYS)
  await puts(bench, versioned * VERSIONS, (i) => put(i % versioned, value))
  await new Promise<void>((resolve) => engine.checkpoint(() => resolve()))
  const { revision } = store
  const rates = stopwatch()
  engine.applyBatch(GROUP, logIndex(engine.appliedIndex(GROUP) + 1), (writer) => {
    const result = store.apply({ type: 'compact', request: { revision, physical: true } }, writer)
    if (!result.ok) throw new Error(result.error.message)
  })
  while (store.hasOldVersions()) {
    engine.applyBatch(
      GROUP,
      engine.appliedIndex(GROUP),
      (writer) => void store.removeOldVersions(RECORDS_PER_SLICE, writer),
    )
    await relief()
  }
  console.log(`compaction, in revisions: ${rates(revision)}`)
}

function point({ store }: Bench, keys: number): void {
  const count = 1_000_000
  const rates = stopwatch()
  for (let i = 0; i < count; i++) {
    const { body } = read(store, range(key((i * 3 * STEP + 2) % keys), EMPTY))
    if (body.length === 0) throw new Error('a key is missing')
  }
  console.log(`point reads of random keys: ${rates(count)}`)
}

function ranges({ store }: Bench, keys: number): void {
  const count = 5_000
  const rates = stopwatch()
  for (let i = 0; i < count; i++) {
    const from = (i * 3 * STEP) % keys
    read(store, range(key(from), key(from + 100)))
  }
  console.log(`ranges of 100 keys, in keys: ${rates(count * 100)}`)
  const everything = new Uint8Array([0])
  for (const [what, options] of [
    ['count of all keys', { countOnly: true }],
    ['the 10 newest of all keys', { sortOrder: 2, sortTarget: 3, limit: 10 }],
    ['the first 100,000 of all keys', { limit: 100_000 }],
  ] as const) {
    const took = stopwatch()
    const { longestMs } = read(store, range(everything, everything, options))
    console.log(`${what}, in keys: ${took(keys)}; longest step ${longestMs.toFixed(1)} ms`)
  }
}
