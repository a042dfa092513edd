/** Directed runs of `local-reads`, which together take every kind of step. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { LOCAL_READS } from './local-reads.ts'

const [PLAIN, USERS] = [2, 3]

async function play(seed: number, servers: number, ...steps: readonly string[]) {
  const probes = new Set<string>()
  const given = LOCAL_READS.draw(seed, { servers, steps })
  const onProbe = (name: string) => void probes.add(name)
  const { problems, operations, answered } = await LOCAL_READS.run(given, { yieldMacrotask, onProbe })
  assert.deepEqual([problems, operations.length], [[], steps.length])
  assert.ok(answered > 100, `only ${answered} reads were local`)
  return probes
}

test('local reads of one instance stay linearizable', async () =>
  void (await play(USERS, 1, 'compact', 'defragment', 'restore', 'kill', 'redeploy')))

test('local reads stay linearizable while one instance grows and shrinks', async () =>
  void (await play(PLAIN, 1, 'join-to-three', 'isolate', 'leave-to-one')))

test('local reads of three instances stay linearizable through snapshots and a restore', async () =>
  assert.ok((await play(USERS, 3, 'isolate', 'restore')).has('snapshot-received')))

test('local reads of three instances stay linearizable through kills and empty disks', async () =>
  void (await play(PLAIN, 3, 'kill', 'empty-disks')))
