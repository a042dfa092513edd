/** The race between a server's removal and a replica that was planned for it from old metadata. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId, ok, type AnyFailure, type MemberId, type Result } from '../../platform/base/index.ts'
import { createTasks } from '../../platform/tasks/index.ts'
import { GROUP_RECORDS } from '../metadata/index.ts'
import { recordEmptiedServers, passFence, type FenceContext } from './closing.ts'
import { replicaOn, memoryMetadata } from './fake-space.testkit.ts'
import { createChanges } from './replica-set-changes.ts'

const CLOSED = memberId(4n)
const CLOSED_AT = 20

function open() {
  const { around, metadata } = memoryMetadata()
  const { world } = around
  const noted: MemberId[] = []
  const refreshed: number[] = []
  const contextAt = (index: number): FenceContext => ({
    world,
    metadata,
    closings: {
      index: () => index,
      pending: () => (index >= CLOSED_AT && noted.length === 0 ? [{ id: CLOSED, reopenings: 0 }] : []),
      noteEmptied: ({ id }, done) => done(ok(noted.push(id))),
    },
    refresh: (_deadlineMs, done) => done(ok(void refreshed.push(index))),
  })
  return {
    noted,
    refreshed,
    pass(index: number): number {
      let passed: Result<number, AnyFailure> | undefined
      passFence(contextAt(index), (result) => (passed = result))
      around.pass(200)
      return passed?.ok === true ? passed.value : assert.fail('the fence was not read')
    },
    /** The leader's cached map never shows the replica. */
    close(index: number): void {
      const task = recordEmptiedServers({
        ...contextAt(index),
        tasks: createTasks(world),
        leads: () => true,
        isOn: () => false,
      })
      task.wake()
      around.pass(200)
      task.end()
    },
    /** Returns whether the closed server has got the replica. */
    place(fence: number): boolean {
      const change = createChanges(world, metadata)
      change({ number: 0, revision: 0, copies: [] }, [replicaOn(4)], () => undefined, fence)
      around.pass(200)
      let count = 0
      metadata.range(GROUP_RECORDS, around.nowMs + 1_000, (response) => (count = response?.kvs.length ?? 0))
      around.pass(200)
      return count > 0
    },
  }
}

test('a replica that was planned before a server was found empty is not placed', () => {
  const it = open()
  const fence = it.pass(CLOSED_AT - 1)
  it.close(CLOSED_AT)
  assert.deepEqual([it.noted, it.place(fence)], [[CLOSED], false])
})

test('a server that got a replica just before the fence is not noted as empty', () => {
  const it = open()
  assert.equal(it.place(it.pass(CLOSED_AT - 1)), true)
  it.close(CLOSED_AT)
  assert.deepEqual(it.noted, [])
})

test('only a planner behind the highest fence refreshes its metadata', () => {
  const it = open()
  it.close(CLOSED_AT + 2)
  it.noted.pop()
  it.close(CLOSED_AT)
  for (const index of [CLOSED_AT + 1, CLOSED_AT + 2]) it.pass(index)
  assert.deepEqual(it.refreshed, [CLOSED_AT + 1])
})
