/** For any responses in any order, this decoder gives the same results as decoding each response by itself. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { concatBytes, EMPTY, utf8 } from '../../platform/base/index.ts'
import { createWatchDecoder, WATCH_RESPONSE, type WatchResponse } from './index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'

const kv = (key: string): NonNullable<WatchResponse['events'][number]['kv']> => ({
  key: utf8(key),
  value: utf8('value'),
  createRevision: 2,
  modRevision: 3,
  version: 1,
  lease: 0n,
})

type Told = {
  readonly revision: number
  readonly watchId: number
  readonly fragment: boolean
  readonly events: readonly string[]
}

const response: fc.Arbitrary<Told> = fc.record({
  revision: fc.integer({ min: 0, max: 2 }),
  watchId: fc.integer({ min: 0, max: 300 }),
  fragment: fc.boolean(),
  events: fc.array(fc.constantFrom('a', 'b', 'long'.repeat(50)), { maxLength: 3 }),
})

function encoded({ revision, watchId, fragment, events }: Told): Uint8Array {
  return WATCH_RESPONSE.encode({
    ...(revision > 0 && { header: { clusterId: 2n ** 63n, memberId: 7n, revision, raftTerm: 5 } }),
    watchId,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: '',
    fragment,
    events: events.map((key) => ({ type: 0, kv: kv(key) })),
  })
}

test('truncated, joined and mutated responses decode as they do without the cache', () => {
  const part = fc.oneof(
    response.map(encoded),
    fc.tuple(response, response).map(([a, b]) => concatBytes([encoded(a), encoded(b)])),
    fc
      .tuple(response.map(encoded), fc.nat(), fc.nat(255))
      .map(([bytes, at, byte]) => (bytes.length === 0 ? bytes : bytes.with(at % bytes.length, byte))),
    fc.tuple(response.map(encoded), fc.nat()).map(([bytes, end]) => bytes.subarray(0, end % (bytes.length + 1))),
  )
  fc.assert(
    fc.property(fc.array(part, { maxLength: 12 }), (messages) => {
      const decode = createWatchDecoder()
      for (const message of messages) assert.deepEqual(decode(message), WATCH_RESPONSE.decode(message))
    }),
    { seed: SEED, numRuns: 500 },
  )
})

test('two watches that receive identical events share the decoded array', () => {
  const decode = createWatchDecoder()
  const same = { revision: 2, fragment: false, events: ['a'] }
  const [one, other] = [1, 2].map((watchId) => decode(encoded({ ...same, watchId })))
  assert.ok(one?.ok === true && other?.ok === true)
  assert.deepEqual([one.value.watchId, other.value.watchId], [1, 2])
  assert.equal(one.value.events, other.value.events)
  assert.ok(decode(EMPTY).ok)
})
