/** The LMDB store alone: read limits, commits during defragmentation, and corruption detection at startup. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setImmediate as immediate } from 'node:timers/promises'
import { text, utf8, type Result } from '../../platform/base/index.ts'
import { FIRST_DATA_SLOT, HEAD_BYTES, type Store, type World } from '../../platform/world/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { TREES } from './lmdb-databases.ts'
import { verdictOn } from './lmdb-image.testkit.ts'
import { HEADER_BYTES, OVERFLOW, PAGE_BYTES } from './lmdb-pages.ts'
import { serializeWrites } from './lmdb-writer.ts'
import { openLmdbStore } from './lmdb.ts'

const SLOT = FIRST_DATA_SLOT
const keyOf = (i: number): Uint8Array => utf8(`key${String(i).padStart(5, '0')}`)

const told = <T>(start: (done: (result: Result<T>) => void) => void): Promise<T> =>
  new Promise((resolve, reject) => {
    start((result) => (result.ok ? resolve(result.value) : reject(new Error(result.error.message))))
  })

type Bench = { readonly world: World; readonly directory: string; readonly open: () => Promise<Store> }

function bench(context: TestContext): Bench {
  const directory = mkdtempSync(join(tmpdir(), 'skein-store-'))
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  context.after(() => {
    world.stop()
    rmSync(directory, { recursive: true, force: true })
  })
  return { world, directory, open: () => told<Store>((done) => openLmdbStore(world, directory, done)) }
}

const put = (store: Store, from: number, to: number, value: (i: number) => Uint8Array): Promise<void> =>
  told<void>((done) =>
    store.commit((transaction) => {
      for (let i = from; i < to; i++) transaction.put(SLOT, keyOf(i), value(i))
    }, done),
  )

test('one read returns as many pairs and bytes as were asked for, in either direction', async (context) => {
  const store = await bench(context).open()
  await put(store, 0, 50, () => new Uint8Array(10_000))
  for (const reverse of [false, true]) {
    const from = reverse ? keyOf(99) : keyOf(0)
    const read = (more: object): string[] =>
      store
        .read(SLOT, from, { reverse, exclusive: false, limit: 100, ...more })
        .map(({ key, value }) => `${text(key).slice(-2)}:${value.length}`)
    const at = (i: number, sizeBytes = 10_000): string =>
      `${reverse ? 49 - i : String(i).padStart(2, '0')}:${sizeBytes}`
    assert.equal(read({}).length, 50)
    assert.deepEqual(read({ limit: 2 }), [at(0), at(1)])
    // The pair with which the limit is reached is the last one.
    assert.deepEqual(read({ maxBytes: 25_000 }), [at(0), at(1), at(2)])
    assert.deepEqual(read({ maxBytes: 10_000 }), [at(0)])
    assert.deepEqual(read({ keysOnly: true, limit: 2 }), [at(0, 0), at(1, 0)])
    assert.deepEqual(
      store.read(SLOT, new Uint8Array(0), { reverse, exclusive: false, limit: 1 }).length,
      reverse ? 0 : 1,
    )
  }
  const plain = { reverse: false, exclusive: false, limit: 100 }
  for (const headsOnly of [false, true]) {
    const some = store.read(SLOT, keyOf(3), { ...plain, exclusive: true, until: keyOf(6), headsOnly })
    assert.deepEqual(
      some.map(({ key, value }) => [text(key), String(value.length)]),
      [4, 5].map((i) => [text(keyOf(i)), String(headsOnly ? HEAD_BYTES : 10_000)]),
    )
    assert.deepEqual(store.read(SLOT, new Uint8Array(0), { ...plain, reverse: true, headsOnly }), [])
  }
  const longest = new Uint8Array(store.maxKeyBytes).fill(1)
  await told<void>((done) => store.commit((transaction) => transaction.put(SLOT + 1, longest, longest), done))
  for (const from of [longest, Uint8Array.of(...longest, 0)])
    for (const reverse of [false, true])
      for (const exclusive of [false, true]) {
        const until = reverse ? {} : { until: new Uint8Array(2_048).fill(255) }
        const { length } = store.read(SLOT + 1, from, { ...plain, reverse, exclusive, ...until })
        assert.equal(length === 1, from === longest ? !exclusive : reverse)
      }
  // No key is as long as this one, so the pairs before it are those before its beginning.
  const tooLong = new Uint8Array(3_000).fill(200)
  assert.equal(store.read(SLOT, tooLong, { reverse: true, exclusive: true, limit: 100 }).length, 50)
  assert.equal(store.read(SLOT, tooLong, { reverse: false, exclusive: false, limit: 100 }).length, 0)
  await told<void>((done) => store.close(done))
})

test('a value from get outlives later reads, and peek reads the same bytes', async (context) => {
  const store = await bench(context).open()
  // lmdb reads small values into a shared buffer, and large ones in other ways.
  const sizes = [0, 100, 100, 70_000, 300_000, 100]
  const valueOf = (i: number): Uint8Array => new Uint8Array(sizes[i] ?? 0).fill(i)
  await put(store, 0, sizes.length, valueOf)
  const values = sizes.map((_, i) => store.get(SLOT, keyOf(i)))
  for (const i of sizes.keys()) assert.deepEqual(store.peek?.(SLOT, keyOf(i)), valueOf(i))
  for (const [i, value] of values.entries()) assert.deepEqual(value && new Uint8Array(value), valueOf(i))
  await told<void>((done) => store.close(done))
})

test('defragmentation includes all in-flight commits and loses no later ones', async (context) => {
  const { directory, open } = bench(context)
  const store = await open()
  const files = (): string[] => readdirSync(directory).filter((name) => name.endsWith('.mdb'))
  const view = store.pin()
  for (let round = 0; round < 4; round++) {
    // Each of these commits is a transaction of its own or shares one, as the library likes.
    const commits: Promise<void>[] = []
    const begin = (from: number): void => {
      for (let i = from; i < from + 8; i++) commits.push(put(store, i * 100, (i + 1) * 100, () => utf8(`${round}`)))
    }
    begin(0)
    await commits[0]
    const copied = told<void>((done) => store.compact(done))
    await assert.rejects(
      told<void>((done) => store.compact(done)),
      /already being compacted/,
    )
    begin(8)
    await Promise.all([...commits, copied])
    const pairs = store.read(SLOT, keyOf(0), { reverse: false, exclusive: false, limit: 2_000 })
    assert.deepEqual([pairs.length, new Set(pairs.map(({ value }) => text(value)))], [1_600, new Set([`${round}`])])
  }
  // The second commit gets a transaction of its own if the library is writing the first one already.
  for (let round = 0; round < 3; round++) {
    const first = put(store, 0, 1_600, () => utf8(`first ${round}`))
    for (let i = 0; i <= round; i++) await immediate()
    // It is large, so that a copy which does not wait for its end begins before that.
    const second = put(store, 0, 300, () => new Uint8Array(15_000).fill(round))
    await Promise.all([first, second, told<void>((done) => store.compact(done))])
    assert.deepEqual([store.get(SLOT, keyOf(9))?.length, store.get(SLOT, keyOf(299))?.[0]], [15_000, round])
  }
  // A replaced file stays while a view reads it.
  assert.ok(files().includes('data.mdb'))
  assert.equal(store.get(SLOT, keyOf(0), view), undefined)
  view.close()
  await told<void>((done) => store.compact(done))
  await told<void>((done) => store.close(done))
  const again = await open()
  assert.equal(again.read(SLOT, keyOf(0), { reverse: false, exclusive: false, limit: 2_000 }).length, 1_600)
  assert.equal(files().length, 1)
  await told<void>((done) => again.close(done))
})

test('lmdb writes one transaction at a time, even if one starts from another’s callback', () => {
  const running: ((status: number) => unknown)[] = []
  const begun: number[] = []
  const writer = {
    startWriting(address: number, heard: (status: number) => unknown) {
      begun.push(address)
      running.push(heard)
      assert.equal(running.length, 1, `${address} runs beside another one`)
    },
  }
  const whenReported = serializeWrites(writer)
  const heard: string[] = []
  const end = (): unknown => running.shift()?.(0)
  writer.startWriting(1, () => {
    heard.push('1')
    writer.startWriting(3, () => heard.push('3'))
  })
  writer.startWriting(2, () => heard.push('2'))
  whenReported(() => heard.push('told of 1'))
  for (let i = 0; i < 3; i++) end()
  whenReported(() => heard.push('nothing runs'))
  assert.deepEqual(
    [begun, heard],
    [
      [1, 2, 3],
      ['1', 'told of 1', '2', '3', 'nothing runs'],
    ],
  )
})

test('startup detects nearly every corrupt key or value byte, anywhere in the file', async (context) => {
  const { world, directory, open } = bench(context)
  const store = await open()
  await put(store, 0, 600, (i) => new Uint8Array(i % 50 === 0 ? 9_000 : 150).fill(i))
  // The copy has no free pages, so that everything in it is in use.
  await told<void>((done) => store.compact(done))
  await told<void>((done) => store.close(done))
  const name = readdirSync(directory).find((one) => one.startsWith('data-') && one.endsWith('.mdb'))
  const verify = new Uint8Array(readFileSync(join(directory, name ?? '')))
  const isSound = (): boolean => verdictOn(verify, { trees: TREES, checksum: world.checksum }) === 'sound'
  assert.ok(isSound())
  const view = new DataView(verify.buffer)
  const kinds = new Map<number, { noticed: number; passed: number }>()
  for (let page = 2; page < verify.length / PAGE_BYTES; page++) {
    const at = page * PAGE_BYTES
    if (view.getUint32(at, true) !== page) continue
    const kind = view.getUint16(at + 18, true)
    // Nodes fill the end of a page. The first page of a large value begins with it.
    const from = HEADER_BYTES + (kind === OVERFLOW ? 0 : view.getUint16(at + 22, true))
    const counts = kinds.get(kind) ?? { noticed: 0, passed: 0 }
    kinds.set(kind, counts)
    for (const part of [0, 0.3, 0.7, 0.95]) {
      const place = at + from + Math.floor(part * (PAGE_BYTES - from))
      verify[place] = (verify[place] as number) ^ 0x41
      if (isSound()) counts.passed++
      else counts.noticed++
      verify[place] = verify[place] ^ 0x41
    }
  }
  assert.deepEqual(
    [...kinds.keys()].sort((a, b) => a - b),
    [1, 2, 4],
  )
  // The first commit after the copy has replaced a few pages, and those are in use no more.
  for (const [kind, { noticed, passed }] of kinds)
    assert.ok(noticed >= 2 * passed, `pages of kind ${kind}: ${noticed} changes noticed, and ${passed} not`)
})
