/** Deferred bookkeeping, against storing each result at once, as releases up to 0.9.0 do. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import { EMPTY, logIndex, spaceId, utf8, withLabChecks } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { ClientSession } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { recordKey, u64, writeTime } from '../metadata-records.ts'
import { cacheResult, dropResponses, earlierResult, MAX_SESSIONS } from '../proposals/sessions.ts'
import { Bookkeeping } from './bookkeeping.ts'

const SPACE = spaceId(1)
const ROOM_FOR_SESSIONS = 3

function nearlyFullEngine() {
  const engine = createSortedEngine()
  engine.writer.put(recordKey(SPACE, 'sessionCount', EMPTY), u64(BigInt(MAX_SESSIONS - ROOM_FOR_SESSIONS)))
  return engine
}

/** Defers a write for as long as `EngineWriter.defer` allows. */
function lazyEngine() {
  const engine = nearlyFullEngine()
  let deferred: ((writer: EngineWriter) => void) | undefined
  const flush = (): void => {
    const save = deferred
    deferred = undefined
    save?.(writer)
  }
  const reader: EngineReader = {
    get: (key) => (flush(), engine.get(key)),
    scan: (start, end) => (flush(), engine.scan(start, end)),
  }
  const writer: EngineWriter = {
    ...engine.writer,
    put: (key, value) => (flush(), engine.writer.put(key, value)),
    remove: (key) => (flush(), engine.writer.remove(key)),
    defer: (_key, save) => void (deferred = save),
  }
  return { reader, writer, flush, pairs: engine.pairs }
}

const requests = fc.record({
  type: fc.constant('requests' as const),
  client: fc.integer({ min: 0, max: ROOM_FOR_SESSIONS + 1 }),
  /** From the client's highest sequence number: a retry, a request that was overtaken, the next one, or a gap. */
  offset: fc.constantFrom(-20, -2, -1, 0, 1, 1, 1, 1, 3),
  count: fc.constantFrom(1, 1, 2, 15, 16, 17, 40),
  bodyBytes: fc.constantFrom(0, 20, 20, 300, 2_000, 20_000),
})
const steps = fc.array(
  fc.oneof({ arbitrary: requests, weight: 6 }, fc.record({ type: fc.constantFrom('checkpoint', 'drop', 'time') })),
  { maxLength: 25, size: 'max' },
)

test('deferred session results and time leave the records and answers of immediate ones', () => {
  const property = fc.property(steps, (drawn) => {
    const [eager, lazy] = [nearlyFullEngine(), lazyEngine()]
    const bookkeeping = new Bookkeeping(lazy.reader, SPACE)
    const highest = new Map<number, number>()
    let index = 0
    for (const step of [...drawn, { type: 'checkpoint' } as const]) {
      if (step.type === 'requests') {
        const first = Math.max(0, (highest.get(step.client) ?? -1) + step.offset)
        for (let sequence = first; sequence < first + step.count; sequence++) {
          const session: ClientSession = { id: utf8(`client-${step.client}`), sequence }
          const earlier = earlierResult(eager, SPACE, session, sequence)
          assert.deepEqual(bookkeeping.earlierResult(session, sequence), earlier)
          if (earlier !== undefined) continue
          const applied = { body: new Uint8Array(step.bodyBytes).fill(++index), revision: index }
          const attempt = { session, fingerprint: sequence, index: logIndex(index), applied }
          cacheResult(eager, eager.writer, SPACE, attempt)
          bookkeeping.cacheResult(lazy.writer, attempt)
          highest.set(step.client, Math.max(sequence, highest.get(step.client) ?? 0))
        }
      } else if (step.type === 'drop') {
        const request = { beforeRevision: index, sessions: [utf8('client-0')] }
        dropResponses(eager, eager.writer, SPACE, request)
        dropResponses(lazy.reader, lazy.writer, SPACE, request)
      } else if (step.type === 'time') {
        writeTime(eager.writer, SPACE, ++index)
        bookkeeping.setTime(lazy.writer, index)
      } else {
        lazy.flush()
        assert.deepEqual(lazy.pairs, eager.pairs)
      }
    }
  })
  withLabChecks(() => fc.assert(property, { seed: SEED, numRuns: 60 }))
})
