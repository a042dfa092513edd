/** Commit ordering and failure handling, against a fake lmdb and disk. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { err, failure, ok, type Done } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { commit, commitsInto, pauseCommits, resumeCommits } from './lmdb-commits.ts'
import type { Databases } from './lmdb-databases.ts'
import { causeOf } from './lmdb-failure.ts'

type Attempt = { readonly after: number; readonly end: (outcome: boolean | string) => void }

function begin(needsFullSync = false) {
  const attempts: Attempt[] = []
  const told: string[] = []
  /** The steps of the free-space probe, and which one fails. */
  const probe = { steps: [] as string[], failing: '', code: 'disk-full' as 'disk-full' | 'disk-failed' }
  const library = { version: 5, written: [] as number[], isFatal: false, isFresh: true }
  const step = <T>(name: string, done: Done<T>, value: T): void => {
    probe.steps.push(name)
    queueMicrotask(() => done(probe.failing === name ? err(failure(probe.code, name)) : ok(value)))
  }
  const file = {
    write: (_at: number, parts: readonly Uint8Array[], done: Done<void>) =>
      step(`write ${parts.reduce((sum, { length }) => sum + length, 0) / 2 ** 20}`, done, undefined),
    datasync: (done: Done<void>) => step('sync', done, undefined),
    close: (done: Done<void>) => step('close', done, undefined),
  }
  const disk = {
    open: (_path: string, { create }: { create: boolean }, done: Done<unknown>) =>
      step(create ? 'open' : '?', done, file),
    remove: (_path: string, done: Done<void>) => step('remove', done, undefined),
  }
  const chain = {
    getEntry: () => (library.isFatal && library.isFresh ? assert.fail('MDB_PANIC') : { version: library.version }),
    put: (_key: unknown, _value: unknown, version: number) => library.written.push(version),
    ifVersion: (_key: unknown, after: number, write: () => void) =>
      new Promise((resolve, reject) => {
        write()
        attempts.push({ after, end: (how) => (typeof how === 'string' ? reject(new Error(how)) : resolve(how)) })
      }),
  }
  const root = { resetReadTxn: () => (library.isFresh = true) }
  const world = { disk, needsFullSync, endOfTurn: queueMicrotask } as unknown as World
  const commits = commitsInto(world, 'data', { chain, root, sizes: {} } as unknown as Databases)
  const add = (name: string): void =>
    commit(
      commits,
      () => undefined,
      (result) => told.push(`${name} ${result.ok || result.error.code}`),
    )
  /** Completes the attempts in flight, last first. Returns the sequence numbers on which they were conditional. */
  const end = async (...outcomes: readonly (boolean | string)[]): Promise<readonly number[]> => {
    await turn()
    const ending = attempts.splice(0)
    for (const [i, attempt] of Array.from(ending.entries()).reverse()) {
      attempt.end(outcomes[i] ?? true)
      await turn()
    }
    return ending.map(({ after }) => after)
  }
  return { commits, attempts, told, probe, library, add, end }
}

test('commits complete in order, a failure fails all later ones, and the next follows the last durable one', async () => {
  const { told, library, add, end, probe } = begin()
  for (const name of ['a', 'b', 'c']) add(name)
  assert.deepEqual(
    [await end(true, 'ENOSPC', false), library.written],
    [
      [5, 6, 7],
      [6, 7, 8],
    ],
  )
  assert.deepEqual([told.splice(0), probe.steps], [['a true', 'b disk-full', 'c disk-full'], []])
  for (const name of ['b', 'c']) add(name)
  assert.deepEqual(
    [await end(), told.splice(0)],
    [
      [6, 7],
      ['b true', 'c true'],
    ],
  )
  assert.deepEqual(probe.steps.splice(0), ['open', 'write 8', 'sync', 'close', 'remove'])
  add('d')
  assert.deepEqual([await end('MDB_CORRUPTED'), told, probe.steps], [[8], ['d disk-failed'], []])
})

test('after a full disk no commit is submitted until there is space, and the probe leaves no file', async () => {
  const { told, add, end, probe } = begin()
  add('a')
  await end('No space left on device')
  const steps = { open: 'open,remove', 'write 8': 'open,write 8,close,remove', sync: 'open,write 8,sync,close,remove' }
  for (const [failing, done] of Object.entries(steps)) {
    told.length = 0
    probe.failing = failing
    for (const name of ['a', 'b']) add(name)
    assert.deepEqual([await end(), told, probe.steps.splice(0).join()], [[], ['a disk-full', 'b disk-full'], done])
  }
  probe.code = 'disk-failed'
  add('a')
  assert.deepEqual([await end(), told.at(-1)], [[5], 'a true'])
})

test('only errors caused by a full disk are retryable, and not after LMDB has failed permanently', async () => {
  const stories = [
    ['EIO', 'sync', false, 'disk-full'],
    ['EIO', '', false, 'disk-failed'],
    ['MDB_CORRUPTED', 'sync', false, 'disk-failed'],
    ['ENOSPC', '', true, 'disk-failed'],
  ] as const
  for (const [error, failing, isFatal, code] of stories) {
    const { told, add, end, probe, library, commits } = begin()
    probe.failing = failing
    Object.assign(library, { isFatal, isFresh: false })
    add('a')
    await end(error)
    assert.deepEqual([told, commits.wasFull], [[`a ${code}`], code === 'disk-full'])
  }
})

test('defragmentation waits for in-flight commits, and later commits wait for it', async () => {
  for (const outcome of [true, 'MDB_CORRUPTED']) {
    const { commits, attempts, add, end } = begin()
    let copies = 0
    for (const name of ['a', 'b']) add(name)
    pauseCommits(commits, () => copies++)
    attempts.shift()?.end(true)
    await turn()
    assert.equal(copies, 0)
    await end(outcome)
    add('c')
    assert.deepEqual([copies, await end()], [1, []])
    resumeCommits(commits)
    assert.deepEqual([await end(), copies], [[outcome === true ? 7 : 6], 1])
  }
})

test('a commit’s failure cause is reported once, even if lmdb also signals completion', async () => {
  const causes: unknown[] = []
  const error = { commitError: Promise.reject(new Error('ENOSPC')) }
  causeOf(
    { endOfTurn: (then) => void setImmediate(then) },
    error,
    (then) => then(),
    (cause) => causes.push(cause),
  )
  await turn()
  assert.match(causes.join(), /^Error: ENOSPC$/)
})

test('outside Linux, a commit completes only after a full sync of its meta page', async () => {
  const { told, probe, add, end } = begin(true)
  add('a')
  await end(true)
  assert.deepEqual([probe.steps, told], [['?', 'sync', 'close'], ['a true']])
  Object.assign(probe, { failing: 'sync', code: 'disk-failed' })
  add('b')
  await end(true)
  assert.deepEqual(told, ['a true', 'b disk-failed'])
})
