/** Tests what `skein doctor` finds out about spaces. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ReplicaInfo, SpaceInfo } from '../../client/index.ts'
import { examineSpaces } from './spaces.ts'

const SKEIN = { line: (words: string) => `skein ${words}` }

const on = (memberId: bigint, state?: string): ReplicaInfo => ({
  memberId,
  name: `S${memberId}`,
  ...(state !== undefined && { state, reason: 'away' }),
})

const space = (more: Partial<SpaceInfo>): SpaceInfo => ({
  name: 'orders',
  clusterId: 1n,
  wanted: 3,
  leader: 1n,
  kind: 'strong',
  replicas: [on(1n), on(2n), on(3n)],
  ...more,
})

const codesOf = (spaces: readonly SpaceInfo[]): readonly string[] =>
  examineSpaces(spaces, SKEIN).map(({ code }) => code)

test('spaces with a leader and all replicas are no finding', () => {
  assert.deepEqual(codesOf([space({}), space({ name: 'default', replicas: [], leader: undefined })]), [])
})

test('a replica move is reported with its reason', () => {
  const [found] = examineSpaces([space({ replicas: [on(1n), on(2n), on(3n, 'leaving'), on(4n, 'joining')] })], SKEIN)
  assert.equal(found?.code, 'copies-moving')
  assert.deepEqual(found.evidence, ['orders: S3 to S4: a server has been down for too long'])
})

test('a space without a leader or with too few replicas is reported', () => {
  assert.deepEqual(codesOf([space({ leader: undefined })]), ['space-without-leader'])
  assert.deepEqual(codesOf([space({ replicas: [on(1n), on(2n)] })]), ['copies-missing'])
})

test('replicas on full disks do not count towards the write quorum', () => {
  const full = (memberId: bigint): ReplicaInfo => ({ ...on(memberId), isFull: true })
  assert.deepEqual(codesOf([space({ replicas: [on(1n), on(2n), full(3n)] })]), [])
  const [found] = examineSpaces([space({ replicas: [on(1n), full(2n), full(3n)] })], SKEIN)
  assert.equal(found?.code, 'space-not-stored')
  assert.deepEqual(found.evidence, ['orders is on S1, S2 (disk full), S3 (disk full)'])
  assert.deepEqual(codesOf([space({ kind: 'available', replicas: [on(1n), full(2n), full(3n)] })]), [])
})
