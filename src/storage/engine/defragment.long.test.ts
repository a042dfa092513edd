/**
 * Defragmentation of the engine on disk: afterwards the file is smaller and has the same contents, whatever else
 * happens at the same time.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { groupId, logIndex, toHex, utf8, type Result } from '../../platform/base/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { openEngine, type Engine } from './index.ts'

const GROUP = groupId(1)
const PAIRS = 3_000

const told = <T>(start: (done: (result: Result<T>) => void) => void): Promise<T> =>
  new Promise((resolve, reject) => {
    start((result) => (result.ok ? resolve(result.value) : reject(new Error(result.error.message))))
  })

type Bench = { readonly directory: string; readonly open: () => Promise<Engine>; readonly end: () => void }

function bench(): Bench {
  const directory = mkdtempSync(join(tmpdir(), 'skein-defragment-'))
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const options = { directory, checkpointBytes: 100_000, checkpointDelayMs: 5, maxOverlayBytes: 50_000_000 }
  const hooks = { onPressure: () => undefined, onDurable: () => undefined }
  return {
    directory,
    open: () => told<Engine>((done) => openEngine('lmdb', world, { ...options, ...hooks }, done)),
    end() {
      world.stop()
      rmSync(directory, { recursive: true, force: true })
    },
  }
}

const key = (i: number): Uint8Array => utf8(`key${String(i).padStart(6, '0')}`)

function put(engine: Engine, index: number, from: number, to: number, value: Uint8Array | undefined): void {
  engine.applyBatch(GROUP, logIndex(index), (writer) => {
    for (let i = from; i < to; i++) {
      if (value === undefined) writer.remove(key(i))
      else writer.put(key(i), value)
    }
  })
}

function contentOf(reader: Pick<Engine, 'scan'>): string[] {
  const cursor = reader.scan(utf8(''), utf8('~'))
  const lines: string[] = []
  while (cursor.next()) lines.push(`${toHex(cursor.key)} ${toHex(cursor.value)}`)
  cursor.close()
  return lines
}

test('defragmentation shrinks the file during concurrent reads, batches and a pinned view', async (t) => {
  const { directory, open, end } = bench()
  t.after(end)
  const engine = await open()
  put(engine, 1, 0, PAIRS, new Uint8Array(2_000).fill(1))
  await told<void>((done) => engine.checkpoint(done))
  const pinned = engine.openSnapshot()
  assert.ok(pinned.ok)
  put(engine, 2, 100, PAIRS, undefined)
  await told<void>((done) => engine.checkpoint(done))
  const before = engine.stats()
  assert.ok(before.diskBytes > 5_000_000 && before.inUseBytes < before.diskBytes / 4, JSON.stringify(before))

  for (let round = 1; round <= 3; round++) {
    const defragmenting = told<void>((done) => engine.defragment(done))
    const second = told<void>((done) => engine.defragment(done))
    await assert.rejects(second, /already being compacted/)
    put(engine, 2 + round, 10_000 * round, 10_000 * round + 50, utf8(`round ${round}`))
    const checkpointed = told<void>((done) => engine.checkpoint(done))
    // Reads continue during defragmentation.
    assert.equal(engine.get(key(5))?.length, 2_000)
    assert.equal(contentOf(engine).length, 100 + 50 * round)
    await defragmenting
    await checkpointed
    assert.equal(contentOf(engine).length, 100 + 50 * round)
    assert.equal(engine.durableIndex(GROUP), 2 + round)
    assert.ok(engine.stats().diskBytes < before.diskBytes / 4, JSON.stringify(engine.stats()))
  }
  assert.equal(contentOf(pinned.value.reader).length, PAIRS, 'the pinned view is still whole')
  pinned.value.close()
  const content = contentOf(engine)
  await told<void>((done) => engine.close(done))

  const again = await open()
  assert.deepEqual(contentOf(again), content)
  assert.equal(again.appliedIndex(GROUP), 5)
  put(again, 6, 0, 1, utf8('after'))
  await told<void>((done) => again.close(done))
  const files = readdirSync(directory).filter((name) => name.endsWith('.mdb'))
  assert.equal(files.length, 1, files.join())
  assert.ok(statSync(join(directory, files[0] as string)).size < before.diskBytes / 4)
})

test('close waits for a running defragmentation, and loses nothing', async (t) => {
  const { open, end } = bench()
  t.after(end)
  const engine = await open()
  put(engine, 1, 0, PAIRS, new Uint8Array(1_000).fill(7))
  await told<void>((done) => engine.checkpoint(done))
  const defragmenting = told<void>((done) => engine.defragment(done))
  await told<void>((done) => engine.close(done))
  await defragmenting
  const again = await open()
  assert.equal(contentOf(again).length, PAIRS)
  await told<void>((done) => again.close(done))
})

test('removing a large value before putting a small one in the same commit frees its pages', async (t) => {
  const { open, end } = bench()
  t.after(end)
  const engine = await open()
  const large = new Uint8Array(40_000).fill(1)
  engine.applyBatch(GROUP, logIndex(1), (writer) => {
    for (let i = 0; i < 20; i++) {
      writer.put(key(i), large)
      writer.remove(key(i))
      writer.put(key(i), utf8('small'))
    }
  })
  await told<void>((done) => engine.checkpoint(done))
  // Without the removal, each value would take 40,000 bytes, because lmdb would write it into the pages that it has
  // just taken.
  const { inUseBytes } = engine.stats()
  assert.ok(inUseBytes < 400_000, `${inUseBytes} bytes are in use`)
  assert.equal(contentOf(engine).length, 20)
  await told<void>((done) => engine.close(done))
})

test('the first commit after defragmentation may free any number of pages', async (t) => {
  const { open, end } = bench()
  t.after(end)
  const engine = await open()
  for (let index = 1; index <= 3; index++) {
    put(engine, index, 0, PAIRS, new Uint8Array(1_000).fill(index))
    await told<void>((done) => engine.checkpoint(done))
  }
  await told<void>((done) => engine.defragment(done))
  put(engine, 4, 0, PAIRS, undefined)
  await told<void>((done) => engine.checkpoint(done))
  assert.equal(contentOf(engine).length, 0)
  await told<void>((done) => engine.close(done))
})
