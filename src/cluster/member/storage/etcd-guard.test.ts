/** Tests that the file that keeps etcd out leaves the data of an etcd alone. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ok, type Done } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { placeEtcdGuard } from './etcd-guard.ts'
import { createTasks } from '../../../platform/tasks/index.ts'

function filesWritten(existing: string[]): readonly string[] {
  const written: string[] = []
  const disk = {
    list: (_path: string, done: Done<string[]>) => done(ok(existing)),
    replace(path: string, _parts: unknown, done: Done<void>) {
      written.push(path)
      done(ok())
    },
  }
  const world = { disk, clock: { monotonicMs: () => 0 } } as unknown as World
  placeEtcdGuard(world, createTasks(world), 'data')
  return written
}

test('the guard never replaces the data of an etcd', () => {
  assert.deepEqual(filesWritten([]), ['data/member'])
  assert.deepEqual(filesWritten(['member']), [])
})
