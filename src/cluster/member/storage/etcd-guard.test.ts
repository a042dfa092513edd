/** Tests that the file that keeps etcd out appears only once no earlier release can open the directory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS, ok, type Done } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { createEtcdGuard } from './etcd-guard.ts'
import { createTasks } from '../../../platform/tasks/index.ts'

function filesWrittenAt(levels: readonly number[], existing: string[]): readonly string[] {
  const written: string[] = []
  const disk = {
    list: (_path: string, done: Done<string[]>) => done(ok(existing)),
    replace(path: string, _parts: unknown, done: Done<void>) {
      written.push(path)
      done(ok())
    },
  }
  const world = { disk, clock: { monotonicMs: () => 0 } } as unknown as World
  const guard = createEtcdGuard(world, createTasks(world), 'data')
  for (const level of levels) guard(level)
  return written
}

test('the guard waits for its feature level, and never replaces the data of an etcd', () => {
  assert.deepEqual(filesWrittenAt([0, LEVELS.scaling], []), [])
  assert.deepEqual(filesWrittenAt([0, LEVELS.etcdGuard, LEVELS.etcdGuard], []), ['data/member'])
  assert.deepEqual(filesWrittenAt([LEVELS.etcdGuard], ['member']), [])
})
