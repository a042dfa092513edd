import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BackgroundTask } from '../../protocol/etcd/index.ts'
import type { ClusterState } from '../../ops/health/index.ts'
import type { Output } from '../output.ts'
import { taskLines } from './status-tasks.ts'

const OUTPUT = { columns: 200, color: false } as unknown as Output
const cluster = (tasks: readonly BackgroundTask[]): ClusterState =>
  ({
    probes: [{ name: 'S1', status: { tasks } }, { name: 'S2' }, { name: 'S3', status: {} }],
  }) as unknown as ClusterState

test('status shows long-running and failing background tasks', () => {
  assert.deepEqual(taskLines(cluster([]), OUTPUT), [])
  const tasks = [
    { name: 'count spaces', runningMs: 12_000, failingMs: 0, problem: '' },
    { name: 'move copies', runningMs: 0, failingMs: 240_000, problem: 'nobody\nleads (no-leader)' },
  ]
  assert.deepEqual(taskLines(cluster(tasks), OUTPUT), [
    '',
    'SERVER  IN THE BACKGROUND',
    'S1      count spaces       for 12 s',
    'S1      move copies        has failed for 4 min: nobody\\nleads (no-leader)',
  ])
})
