import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { crc32, groupId, logIndex, utf8, type SpaceId } from '../../../platform/base/index.ts'
import { RESULTS_PER_SESSION, sessionIdAfter, SHARD_STEP } from '../../../protocol/wire/index.ts'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import { txnOf } from '../spaces/intents.testkit.ts'
import { nodeChecksums } from '../../../platform/world/node/index.ts'
import { earlierResult, MAX_RESULT_BYTES, MAX_SESSIONS, fingerprintOf, cacheResult, dropResponses } from './sessions.ts'

const requestFingerprint = fingerprintOf.bind(undefined, nodeChecksums)

const SPACE = 1 as SpaceId

function createTable(): {
  apply(id: string, sequence: number, body?: Uint8Array, print?: number): string
  readonly applied: number
  drop(id: string, beforeRevision: number): void
  /** The message of the last rejection. */
  readonly reason: string
} {
  const engine = createSortedEngine()
  let index = 0
  let reason = ''
  return {
    drop: (id, beforeRevision) => dropResponses(engine, engine.writer, SPACE, { beforeRevision, sessions: [utf8(id)] }),
    get applied() {
      return index
    },
    get reason() {
      return reason
    },
    /**
     * Does the same as the applier with a request. Returns `new` if it took effect, or the answer of the earlier
     * attempt.
     */
    apply(id, sequence, body = utf8(`${id}#${sequence}`), print = sequence) {
      index++
      const session = { id: utf8(id), sequence }
      const earlier = earlierResult(engine, SPACE, session, print)
      if (earlier?.ok === false) reason = earlier.error.message
      if (earlier !== undefined) return earlier.ok ? `again at ${earlier.value.revision}` : earlier.error.code
      const applied = { body, revision: index }
      cacheResult(engine, engine.writer, SPACE, { session, fingerprint: print, index: logIndex(index), applied })
      return 'new'
    },
  }
}

describe('sessions', () => {
  test('a request whose old response is dropped never runs again', () => {
    const table = createTable()
    const applyAll = (): string[] =>
      [0, 100, 1_000, 1_000].map((size, i) => table.apply('a', i + 1, new Uint8Array(size)))
    applyAll()
    table.drop('a', 4)
    assert.deepEqual(applyAll(), ['again at 1', 'session-stale', 'session-stale', 'again at 4'])
  })

  test('a repeated request gets the first result, whatever came in between', () => {
    const table = createTable()
    assert.equal(table.apply('a', 2), 'new')
    assert.equal(table.apply('a', 1), 'new')
    assert.equal(table.apply('b', 1), 'new')
    assert.equal(table.apply('a', 1), 'again at 2')
    assert.equal(table.apply('a', 2), 'again at 1')
  })

  test('a different request with a used sequence number is rejected', () => {
    const table = createTable()
    assert.equal(table.apply('a', 1, undefined, 7), 'new')
    assert.equal(table.apply('a', 1, undefined, 8), 'session-stale')
    assert.match(table.reason, /another client uses the session/)
    assert.equal(table.apply('a', 1, undefined, 7), 'again at 1')
  })

  test('request fingerprints cover kind and body, except for server-amended bodies', () => {
    const [one, two] = [utf8('one'), utf8('two')]
    assert.equal(requestFingerprint({ kind: 'put', body: one }), requestFingerprint({ kind: 'put', body: utf8('one') }))
    assert.notEqual(requestFingerprint({ kind: 'put', body: one }), requestFingerprint({ kind: 'put', body: two }))
    assert.notEqual(requestFingerprint({ kind: 'put', body: one }), requestFingerprint({ kind: 'txn', body: one }))
    // Each server draws another id for the same request, so the checksum must not depend on it.
    for (const kind of ['leaseGrant', 'member', 'space', 'auth'] as const)
      assert.equal(requestFingerprint({ kind, body: one }), requestFingerprint({ kind, body: two }))
  })

  test('a retry has the same fingerprint after the feature level has changed the form of its command', () => {
    const body = utf8('one')
    assert.equal(requestFingerprint({ kind: 'doPacked', body }), requestFingerprint({ kind: 'do', body }))
    // Fingerprints are replicated state, so every release must compute the same.
    for (const bytes of [utf8(''), body, utf8('large'.repeat(20_000))])
      assert.equal(requestFingerprint({ kind: 'do', body: bytes }), crc32(bytes, crc32(utf8('do'))))
    const txn = { shard: groupId(1), index: logIndex(1) }
    const request = txnOf({ key: 'value' })
    const prepare = SHARD_STEP.encode({ type: 'prepare', txn, request })
    const partitions = SHARD_STEP.encode({ type: 'preparePartitions', txn, request })
    const hold = SHARD_STEP.encode({ type: 'hold' })
    const cases = [
      ['crossShard', partitions, prepare],
      ['crossShard', prepare, prepare],
      ['crossShard', hold, hold],
      ['crossShard', body, body],
      ['put', partitions, partitions],
    ] as const
    for (const [kind, logged, sent] of cases)
      assert.equal(requestFingerprint({ kind, body: logged }), crc32(sent, crc32(utf8(kind))))
  })

  test('requests within the window run once in any order; older ones are rejected', () => {
    const table = createTable()
    // The numbers arrive from the highest to the lowest of the window. A client never uses a wider range at once.
    for (let sequence = RESULTS_PER_SESSION; sequence >= 1; sequence--) assert.equal(table.apply('a', sequence), 'new')
    for (let sequence = 1; sequence <= RESULTS_PER_SESSION; sequence++)
      assert.match(table.apply('a', sequence), /^again/)
    assert.equal(table.apply('a', RESULTS_PER_SESSION + 1), 'new')
    assert.equal(table.apply('a', 1), 'session-stale')
    assert.match(table.reason, /older than .* begin at 2/)
    assert.match(table.apply('a', 2), /^again/)
  })

  test('an oversized result is recorded without its body', () => {
    const table = createTable()
    assert.equal(table.apply('a', 1, new Uint8Array(MAX_RESULT_BYTES + 1)), 'new')
    assert.equal(table.apply('a', 1), 'session-stale')
    assert.match(table.reason, /took effect at revision 1/)
  })

  test('a possibly evicted session is rejected, and one opened later is new', () => {
    const table = createTable()
    const old = sessionIdAfter(table.applied, 1n, utf8('old'))
    const idle = sessionIdAfter(table.applied, 1n, utf8('idle'))
    assert.equal(table.apply(old, 1), 'new')
    // Open enough sessions to evict the first.
    for (let i = 0; i < MAX_SESSIONS; i++) table.apply(sessionIdAfter(table.applied, 1n, utf8(`n${i}`)), 1)
    // The repeated request must not take effect a second time.
    assert.equal(table.apply(old, 1), 'session-stale')
    assert.match(table.reason, /up to position 1 /)
    // This session was never used, but the cluster cannot know that: it rejects the request and the client opens a new
    // one.
    assert.equal(table.apply(idle, 1), 'session-stale')
    const fresh = sessionIdAfter(table.applied, 1n, utf8('fresh'))
    assert.equal(table.apply(fresh, 1), 'new')
    assert.match(table.apply(fresh, 1), /^again/)
    // That has evicted the session last used at position 2. One opened at that position cannot have been used before.
    assert.equal(table.apply(sessionIdAfter(1, 1n, utf8('edge')), 1), 'session-stale')
    assert.equal(table.apply(sessionIdAfter(2, 1n, utf8('edge')), 1), 'new')
  })

  test('without evictions, an unknown session is new however old its id', () => {
    const table = createTable()
    for (let i = 0; i < 100; i++) table.apply(`x${i}`, 1)
    assert.equal(table.apply(sessionIdAfter(0, 1n, utf8('late')), 1), 'new')
  })
})
