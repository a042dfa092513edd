/** What people are told about servers that are to leave the cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SpaceInfo } from '../../client/index.ts'
import { copiesOn, examineLeaving } from './leaving.ts'
import type { Asked } from './standing.ts'

const ID = 0xabn
const asked = (more: Partial<Asked>): Asked => ({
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
    copies: [{ memberId: ID, name: 'S3', state: 'leaving', reason: 'drained' }],
    ...more,
  }) as unknown as SpaceInfo
const commands = { line: (words: string) => `skein ${words}` }
const codes = (server: Asked, spaces: readonly SpaceInfo[]): readonly string[] =>
  examineLeaving([server], spaces, commands).map(({ code }) => code)

test('a server whose copies move is gone by itself, so there is nothing to do', () => {
  assert.deepEqual(codes(asked({ leaves: true }), [space('default', {}), space('orders', {})]), [])
  assert.equal(copiesOn(ID, [space('default', {}), space('orders', {}), space('carts', { copies: [] })]), 1)
})

test('a dead server that may have writes of its own is named with the command that ends it', () => {
  const carts = space('carts', { kind: 'available' })
  const [finding] = examineLeaving([asked({ leaves: true })], [carts], commands)
  assert.equal(finding?.code, 'leaving-with-writes')
  assert.match(finding.fix, /skein member remove ab --disk-lost/)
  // One that answers hands its writes over.
  assert.deepEqual(codes(asked({ leaves: true, seenBy: 'S1' }), [carts]), [])
})

test('a space that has lost most of its copies holds its servers', () => {
  const orders = space('orders', { leader: undefined })
  assert.deepEqual(codes(asked({ leaves: true }), [orders]), ['leaving-without-majority'])
  assert.deepEqual(codes(asked({}), [orders]), [])
})
