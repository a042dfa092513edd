/** Generated reports and an example, for the tests of peer frames. */
import fc from 'fast-check'
import { groupId, memberId, term } from '../../platform/base/index.ts'
import type { Report } from './peer-types.ts'

const count = fc.maxSafeNat()
const thousandths = fc.nat().map((value) => value / 1_000)
const keyLoad = fc.oneof(
  fc.constant(undefined),
  fc.record({ type: fc.constant('moving' as const) }),
  fc.record({ type: fc.constant('divisible' as const), key: fc.uint8Array() }),
  fc.record({ type: fc.constant('partition-key' as const), key: fc.uint8Array(), share: thousandths }),
)
const member = fc.bigInt({ min: 1n, max: 2n ** 64n - 1n }).map(memberId)

export const arbitraryReport: fc.Arbitrary<Report> = fc.record({
  load: fc.record({
    busyShare: thousandths,
    waitMs: thousandths,
    load: thousandths,
    isMachineFull: fc.boolean(),
    relayLoad: thousandths,
    otherLoad: thousandths,
    replicas: fc.array(
      fc.record({ space: fc.integer({ min: 1, max: 65_535 }).map(groupId), weight: thousandths, keys: keyLoad }),
      { maxLength: 3 },
    ),
  }),
  freeBytes: count,
  totalBytes: count,
  usedBytes: count,
  reached: fc.array(member, { maxLength: 3 }),
  replicas: fc.array(
    fc.record({
      space: fc.integer({ min: 1, max: 65_535 }).map(groupId),
      term: count.map(term),
      leader: fc.option(member, { nil: undefined }),
      sizeBytes: count,
    }),
    { maxLength: 3 },
  ),
})

const A = memberId(0xa1a2_a3a4_a5a6_a7a8n)

export const exampleReport: Report = {
  load: {
    busyShare: 0.25,
    waitMs: 1.5,
    load: 0.269,
    isMachineFull: false,
    relayLoad: 0.1,
    otherLoad: 0.044,
    replicas: [{ space: groupId(2), weight: 0.125, keys: { type: 'divisible', key: Uint8Array.of(97, 47) } }],
  },
  freeBytes: 5,
  totalBytes: 9,
  usedBytes: 2,
  reached: [A],
  replicas: [{ space: groupId(2), term: term(3), leader: A, sizeBytes: 4 }],
}
