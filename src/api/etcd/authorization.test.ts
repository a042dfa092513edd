/** Calls are authorized against the right user, even if a permission is revoked mid-call. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, ok } from '../../platform/base/index.ts'
import { SPACE_PATHS } from '../../protocol/wire/index.ts'
import { guarded, guardedSpaces, guardedStream } from './authorization.ts'

const DENIED = failure('permission-denied', 'not root')

test('a root stream closes and cleans up on the first message after revocation', () => {
  let isRoot = true
  const seen: string[] = []
  const requests = { users: { refusal: () => (isRoot ? undefined : DENIED) } }
  const stream = guardedStream('/etcdserverpb.Maintenance/Snapshot', { world: {}, requests } as never, () => ({
    onMessage: () => void seen.push('message'),
    onHalfClose: () => undefined,
    onWritable: () => undefined,
    onCancel: () => void seen.push('cancelled'),
  }))({ finish: () => void seen.push('finished') } as never)
  stream.onMessage(new Uint8Array())
  isRoot = false
  stream.onMessage(new Uint8Array())
  assert.deepEqual(seen, ['message', 'cancelled', 'finished'])
})

test('space changes are authorized against linearizably read users', () => {
  let isRoot = true
  const seen: string[] = []
  const clusterUsers = {
    refusal: () => (isRoot ? undefined : DENIED),
    // The revocation reaches this server only with the linearizable read.
    readAuth(_by: unknown, _deadlineMs: number, done: (looked: unknown) => void) {
      isRoot = false
      done(ok({}))
    },
  }
  const handlers = guardedSpaces({ clusterUsers } as never, [[SPACE_PATHS.delete, () => void seen.push('deleted')]])
  handlers.get(SPACE_PATHS.delete)?.(new Uint8Array(), { fail: () => void seen.push('refused') } as never)
  assert.deepEqual(seen, ['refused'])
})

test('the cluster’s root may change members, a space’s root may not', () => {
  const root = { refusal: () => undefined }
  const stranger = { refusal: () => DENIED }
  // Auth is enabled, so anonymous callers are rejected.
  const clusterRoot = { refusal: (need: string) => (need === 'user' ? DENIED : undefined) }
  const outcome = (call: string, users: object, clusterUsers: object): string => {
    let seen = 'nothing'
    const readAuth = (_by: unknown, _deadlineMs: number, done: (looked: unknown) => void): void => done(ok({}))
    const current = { readAuth, isBehind: () => false }
    const requests = { users: { ...users, ...current }, clusterUsers: { ...clusterUsers, ...current } }
    const handler = guarded(`/etcdserverpb.Cluster/Member${call}`, requests as never, () => void (seen = 'done'))
    handler(new Uint8Array(), { fail: () => void (seen = 'refused') } as never)
    return seen
  }
  for (const call of ['Add', 'Remove', 'Update', 'Promote'])
    assert.deepEqual([outcome(call, root, stranger), outcome(call, stranger, clusterRoot)], ['refused', 'done'], call)
})
