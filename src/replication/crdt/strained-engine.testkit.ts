/**
 * Wraps the in-memory engine with a disk engine's limits and tracks open handles. Snapshots and restores are scarce and
 * shared, so one leak harms all of a server's spaces.
 */
import assert from 'node:assert/strict'
import { compareBytes, err, failure, ok } from '../../platform/base/index.ts'
import type { Engine, EngineReader, EngineRestore } from '../../storage/engine/index.ts'

export type Strain = {
  isUnderPressure: boolean
  refusesRestores: boolean
  failsCommits: boolean
  /** If set, restores signal backpressure after each pair, and drain callbacks collect here. */
  drains: (() => void)[] | undefined
  /** The cursors, snapshots and restores that are open. */
  readonly open: Map<object, 'cursor' | 'snapshot' | 'restore'>
  batches: number
  /** Number of cursor steps. */
  steps: number
}

export function noStrain(): Strain {
  const faults = { isUnderPressure: false, refusesRestores: false, failsCommits: false, drains: undefined }
  return { ...faults, open: new Map(), batches: 0, steps: 0 }
}

export function strained(engine: Engine, strain: Strain): Engine {
  const own: Partial<Engine> = {
    ...counted(engine, strain),
    get underPressure() {
      return strain.isUnderPressure
    },
    applyBatch(group, index, write) {
      strain.batches++
      engine.applyBatch(group, index, write)
    },
    openSnapshot(most) {
      const opened = engine.openSnapshot(most)
      if (!opened.ok) return opened
      const { reader, appliedIndex } = opened.value
      strain.open.set(opened, 'snapshot')
      const close = (): void => {
        strain.open.delete(opened)
        opened.value.close()
      }
      return ok({ reader: counted(reader, strain), appliedIndex, close })
    },
    openRestore: (group, start, end) => limited(engine.openRestore(group, start, end), strain),
  }
  return Object.setPrototypeOf(own, engine) as Engine
}

function counted(reader: EngineReader, strain: Strain): EngineReader {
  return {
    get: (key) => reader.get(key),
    scan(start, end, options) {
      const cursor = reader.scan(start, end, options)
      const [next, close] = [cursor.next.bind(cursor), cursor.close.bind(cursor)]
      strain.open.set(cursor, 'cursor')
      cursor.next = () => {
        assert.ok(strain.open.has(cursor), 'a closed cursor is read')
        strain.steps++
        return next()
      }
      cursor.close = () => {
        strain.open.delete(cursor)
        close()
      }
      return cursor
    },
  }
}

function limited(restore: EngineRestore, strain: Strain): EngineRestore {
  const refusal = strain.refusesRestores ? failure('too-many-requests', 'too many restores are open') : undefined
  let last: Uint8Array = new Uint8Array(0)
  strain.open.set(restore, 'restore')
  return {
    refusal,
    add(key, value) {
      assert.ok(refusal === undefined && strain.open.has(restore), 'a restore that is not open gets a pair')
      assert.ok(compareBytes(last, key) < 0, 'the keys of a restore do not ascend')
      last = key
      return restore.add(key, value) && strain.drains === undefined
    },
    onDrain: (callback) => (strain.drains === undefined ? restore.onDrain(callback) : strain.drains.push(callback)),
    checkRoom: () => restore.checkRoom(),
    commit(index, done) {
      assert.ok(strain.open.delete(restore), 'a restore that is not open is committed')
      if (strain.failsCommits) restore.onDrain(() => done(err(failure('disk-full', 'the disk is full'))))
      else restore.commit(index, done)
    },
    abort() {
      strain.open.delete(restore)
      restore.abort()
    },
  }
}
