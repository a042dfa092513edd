/** Disk errors and aborted blob operations leave no files behind and no descriptors open. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DiskFile, World } from '../../platform/world/index.ts'
import { ask, bench, type Bench, contentOf, listed, blob, read, SIZES, write } from './chunks.testkit.ts'
import { createChunkStore } from './index.ts'

/** A bench that counts the files which its store has open. */
function counted(seed: number): Bench & { readonly open: Set<DiskFile> } {
  const b = bench(seed)
  const { world } = b.server
  const open = new Set<DiskFile>()
  const disk: World['disk'] = {
    ...world.disk,
    open: (path, options, done) =>
      world.disk.open(path, options, (opened) => {
        if (!opened.ok) return done(opened)
        const file: DiskFile = {
          ...opened.value,
          close(release) {
            open.delete(file)
            opened.value.close(release)
          },
        }
        open.add(file)
        return done({ ok: true, value: file })
      }),
  }
  return { ...b, open, store: createChunkStore({ ...world, disk }, 'files', SIZES) }
}

test('a blob write fails and leaves nothing behind if any disk operation fails', () => {
  const failed = new Map<string, number>()
  for (const operation of [
    'make-directory',
    'open',
    'truncate',
    'write',
    'datasync',
    'close',
    'rename',
    'sync-directory',
  ])
    for (let which = 1; ; which++) {
      const b = counted(which)
      let seen = 0
      b.server.disk.fault = (what) => (what === operation && ++seen === which ? 'disk-failed' : undefined)
      const events: string[] = []
      const writer = b.store.begin(blob(1), { onRoom() {}, onFailure: ({ code }) => void events.push(code) })
      writer.write(contentOf(100))
      writer.finish(() => void events.push('whole'))
      b.simulation.run()
      b.server.disk.fault = undefined
      const when = `${operation} ${which}`
      if (seen < which) {
        assert.deepEqual(events, ['whole'], when)
        break
      }
      failed.set(operation, which)
      assert.deepEqual([events, listed(b), b.server.disk.files(), b.open.size], [['disk-failed'], [], [], 0], when)
      assert.equal(b.store.stateOf(blob(1)), undefined, when)
      assert.ok(write(b, blob(1), contentOf(100)), `${when}: it can be written again`)
    }
  // A blob of 100 bytes has three chunks.
  for (const operation of ['open', 'datasync', 'close', 'rename']) assert.equal(failed.get(operation), 3, operation)
})

test('no file stays open, whenever a reader closes or the disk fails', () => {
  for (let seed = 0; seed < 60; seed++) {
    const b = counted(seed)
    assert.ok(write(b, blob(1), contentOf(130)))
    assert.equal(b.open.size, 0)
    // Enough readers that some are always queued for the disk.
    const readers = Array.from({ length: 5 }, () => b.store.read(blob(1), 5, 125))
    let isClosed = false
    for (const reading of readers) {
      const next = (): void =>
        reading.next((piece) => {
          assert.ok(!isClosed, 'nobody hears of a reader that was closed')
          if (piece.ok && piece.value.length > 0) next()
        })
      next()
    }
    b.simulation.run({ untilMs: b.simulation.nowMs + seed * 0.05 })
    isClosed = seed % 2 === 0
    if (isClosed) for (const reading of readers) reading.close()
    else b.server.disk.fault = (operation) => (operation === 'read' || operation === 'open' ? 'disk-failed' : undefined)
    b.simulation.run()
    b.server.disk.fault = undefined
    assert.deepEqual([b.open.size, b.simulation.findings], [0, []], `seed ${seed}`)
    assert.deepEqual(read(b, blob(1), 0, 130), { ok: true, value: contentOf(130) })
  }
})

test('listing does not remove the temporary files of a blob being written', () => {
  for (let seed = 0; seed < 30; seed++) {
    const b = counted(seed)
    let isWhole = false
    const writer = b.store.begin(blob(1), { onRoom() {}, onFailure: () => assert.fail('the disk works') })
    writer.write(contentOf(130))
    writer.finish(() => (isWhole = true))
    b.simulation.run({ untilMs: b.simulation.nowMs + seed * 0.3 })
    listed(b)
    if (!isWhole) assert.equal(b.store.stateOf(blob(1)), 'coming')
    ask<void>(b, (done) => b.store.list(7, () => done()))
    b.simulation.run()
    assert.deepEqual([isWhole, b.store.stateOf(blob(1))], [true, 'here'])
    assert.deepEqual(read(b, blob(1), 0, 130), { ok: true, value: contentOf(130) })
  }
})

test('reading a missing blob creates no file', () => {
  const b = bench()
  const result = read(b, blob(1), 0, 10)
  assert.equal(result?.ok === false && result.error.code, 'not-found')
  assert.ok(write(b, blob(2), contentOf(10)))
  assert.equal(read(b, blob(1), 0, 10)?.ok, false)
  assert.deepEqual(listed(b), ['02-0'])
})

test('a chunk truncated at any offset is reported as corrupt', () => {
  const content = contentOf(35)
  const name = blob(1, 63)
  for (let sizeBytes = 0; sizeBytes < 35 + 4 * 4; sizeBytes++) {
    const b = bench(sizeBytes)
    assert.ok(write(b, name, content))
    const { disk } = b.server.world
    ask<void>(b, (done) =>
      disk.open(`files/3f/${name.id}-0`, { create: false }, (opened) => {
        assert.ok(opened.ok)
        opened.value.truncate(sizeBytes, () => done())
      }),
    )
    const result = read(b, name, 0, content.length)
    assert.equal(result?.ok === false && result.error.code, 'data-corrupt', `${sizeBytes} bytes`)
  }
})

test('remove reports a failure to delete a chunk', () => {
  const b = bench()
  assert.ok(write(b, blob(1), contentOf(100)))
  const remove = (): string | undefined =>
    ask<string>(b, (done) => b.store.remove(blob(1), 3, (removed) => done(removed.ok ? 'ok' : removed.error.code)))
  b.server.disk.fault = (operation) => (operation === 'remove' ? 'disk-failed' : undefined)
  assert.equal(remove(), 'disk-failed')
  b.server.disk.fault = undefined
  assert.equal(remove(), 'ok')
  assert.deepEqual(b.server.disk.files(), [])
})
