import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SpaceInfo } from '../../client/index.ts'
import { createOutput } from '../output.ts'
import { spaceLines, zonesIn } from './status-spaces.ts'

const home = (zones: readonly (string | undefined)[]): SpaceInfo => ({
  name: 'default',
  clusterId: 1n,
  wanted: zones.length,
  leader: 1n,
  kind: 'strong',
  replicas: zones.map((zone, i) => ({
    memberId: BigInt(i + 1),
    name: `S${i + 1}`,
    ...(zone !== undefined && { zone }),
  })),
})

test('status shows each server’s zone if zones are configured', () => {
  const lines = (zones: readonly (string | undefined)[]): readonly string[] =>
    spaceLines({ spaces: [], distances: new Map(), zones: zonesIn([home(zones)]) }, createOutput(false))
  assert.deepEqual(lines([undefined, undefined, undefined]), [])
  assert.deepEqual(lines(['eu-1a', 'eu-1b', 'eu-1a', undefined]), ['Zones: eu-1a has S1, S3; eu-1b has S2.'])
})

test('unreachable spaces are reported neither as converged nor as absent', () => {
  const carts = { ...home([undefined]), name: 'carts', kind: 'available' as const }
  const surveyed = { spaces: [carts], distances: new Map(), zones: new Map() }
  assert.deepEqual(spaceLines(surveyed, createOutput(false)), [
    'Besides default there is 1 space; 1 can be written.',
    'Whether the replicas of carts are equal is not known.',
  ])
  assert.deepEqual(spaceLines({ ...surveyed, spaces: [], problem: 'no answer' }, createOutput(false)), [
    'The spaces could not be listed: no answer.',
  ])
  const away = { ...carts, replicas: carts.replicas.map((copy) => Object.assign(copy, { isAway: true as const })) }
  assert.equal(
    spaceLines({ ...surveyed, spaces: [away] }, createOutput(false))[1],
    'carts cannot be written, because its replicas are down.',
  )
})

test('a space with most replicas on full disks is not writable', () => {
  const replicas = [1n, 2n, 3n].map((memberId) => {
    const copy = { memberId, name: `S${memberId}` }
    return memberId === 1n ? copy : Object.assign(copy, { isFull: true as const })
  })
  const spaces = [
    { ...home([]), name: 'orders', replicas },
    { ...home([undefined]), name: 'carts' },
  ]
  assert.deepEqual(spaceLines({ spaces, distances: new Map(), zones: new Map() }, createOutput(false)), [
    'Besides default there are 2 spaces; 1 can be written.',
    'orders cannot be written, because the disks of S2, S3 are full.',
  ])
})
