import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setImmediate as immediate } from 'node:timers/promises'
import { open } from 'lmdb'
import { type Writer, serializeWrites } from './lmdb-writer.ts'

/** Delays the moment at which the library learns how a transaction has ended. */
class Held {
  begun = 0
  private ended: (tell: () => void) => void = (tell) => tell()

  constructor(writer: Writer) {
    const begin = writer.startWriting.bind(writer)
    const startWriting: Writer['startWriting'] = (address, told) => {
      this.begun++
      begin(address, (status) => this.ended(() => void told(status)))
    }
    Object.defineProperty(writer, 'startWriting', { value: startWriting, configurable: true })
  }

  /** The library does not learn of the end of the next transaction before the returned function is called. */
  next(): Promise<() => void> {
    return new Promise((done) => {
      this.ended = (tell) => {
        this.ended = (other) => other()
        done(tell)
      }
    })
  }
}

test('an lmdb transaction starts only after the previous result was handled', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-writer-'))
  const options = {
    path: join(directory, 'data.mdb'),
    noSubdir: true,
    eventTurnBatching: false,
    overlappingSync: false,
  }
  const root = open<number, string>(options)
  const { env } = root as unknown as { env: Writer }
  const held = new Held(env)
  serializeWrites(env)
  try {
    const ended = held.next()
    const first = root.put('a', 1)
    const tell = await ended
    // The transaction is on disk, but the library does not know it yet. Without the code under test, it would begin the
    // next one at once on another thread.
    const later = [root.put('b', 2), root.put('c', 3)]
    await immediate()
    await immediate()
    const { begun } = held
    tell()
    assert.equal(begun, 1)
    assert.deepEqual(await Promise.all([first, ...later]), [true, true, true])
    assert.equal(held.begun, 2)
    assert.deepEqual([root.get('a'), root.get('b'), root.get('c')], [1, 2, 3])
  } finally {
    await root.close()
    rmSync(directory, { recursive: true, force: true })
  }
})
