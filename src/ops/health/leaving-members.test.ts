/** Tests the findings about leaving members. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SpaceInfo } from '../../client/index.ts'
import { countReplicasOn, examineLeaving } from './leaving-members.ts'
import type { ServerProbe } from './cluster-state.ts'

const ID = 0xabn
const probes = (more: Partial<ServerProbe>): ServerProbe => ({
  name: 'S3',
  id: ID,
  address: 'h:1',
  latencyMs: 0,
  status: undefined,
  problem: 'no answer',
  process: undefined,
  ...more,
})
const space = (name: string, more: Partial<SpaceInfo>): SpaceInfo =>
  ({
    name,
    wanted: 2,
    leader: 1n,
    kind: 'strong',
    replicas: [{ memberId: ID, name: 'S3', state: 'leaving', reason: 'drained' }],
    ...more,
  }) as unknown as SpaceInfo
const commands = { line: (words: string) => `skein ${words}` }
const codes = (server: ServerProbe, spaces: readonly SpaceInfo[]): readonly string[] =>
  examineLeaving([server], spaces, commands).map(({ code }) => code)

test('a leaving member whose replicas are moving is no finding', () => {
  assert.deepEqual(codes(probes({ leaves: true }), [space('default', {}), space('orders', {})]), [])
  assert.equal(countReplicasOn(ID, [space('default', {}), space('orders', {}), space('carts', { replicas: [] })]), 1)
})

test('a dead member that may have unreplicated writes is reported with the command that removes it', () => {
  const carts = space('carts', { kind: 'available' })
  const [finding] = examineLeaving([probes({ leaves: true })], [carts], commands)
  assert.equal(finding?.code, 'leaving-with-writes')
  assert.match(finding.fix, /skein member remove ab --disk-lost/)
  // A running member hands its writes over.
  assert.deepEqual(codes(probes({ leaves: true, seenBy: 'S1' }), [carts]), [])
})

test('a space without a quorum blocks its members’ removal', () => {
  const orders = space('orders', { leader: undefined })
  assert.deepEqual(codes(probes({ leaves: true }), [orders]), ['leaving-without-majority'])
  assert.deepEqual(codes(probes({}), [orders]), [])
})
