/** The transitions of a job's metadata, against a model that counts attempts directly. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as job from './job-metadata.ts'
import type { JobMetadata, StoredMetadata } from './job-metadata.ts'

const OPTIONS = {
  attempts: 7,
  backoffMs: 5,
  backoffFactor: 3,
  maxStalls: 2,
  maxBackoffMs: 90,
  jitter: 0.5,
  timeLimitMs: 40,
}
const PLACE = { priority: 4, group: 'g', pushedMs: 1, keepResult: '1h', afterActive: true }
const HISTORY = { front: true, slot: true, atMs: 9, error: 'thrown', failures: 2, interruptions: 1 }

const written = (before: StoredMetadata | undefined, value: JobMetadata): StoredMetadata => ({
  version: (before?.version ?? 0) + 1,
  value,
})

type Step = { readonly write: (stored: StoredMetadata) => JobMetadata; readonly attempts: (before: number) => number }

const STEPS: Readonly<Record<string, Step>> = {
  claim: { write: ({ value }) => value, attempts: (before) => before + 1 },
  fail: { write: (stored) => job.failed(job.delayedUntil(stored.value, 5), stored), attempts: (before) => before },
  requeue: { write: (stored) => job.requeued(stored.value, stored), attempts: (before) => before - 1 },
  promote: { write: job.promoted, attempts: (before) => before },
  replace: { write: ({ version }) => job.replaced(job.pushed({}, {}), version, 5), attempts: () => 0 },
  inherit: { write: ({ value, version }) => job.inherited(value, version, 5, 'next'), attempts: () => 0 },
}

test('after any sequence of writes, the key’s version counts exactly the attempts', () => {
  const explore = (stored: StoredMetadata, attempts: number, path: readonly string[]): void => {
    assert.equal(job.attemptsOf(stored), attempts, path.join())
    if (path.length === 5) return
    for (const [name, step] of Object.entries(STEPS)) {
      const needsClaim = name === 'fail' || name === 'requeue'
      if (needsClaim && path.at(-1) !== 'claim') continue
      explore(written(stored, step.write(stored)), step.attempts(attempts), [...path, name])
    }
  }
  explore(written(undefined, job.pushed(OPTIONS, PLACE)), 0, ['push'])
  explore(written(undefined, job.revived(undefined)), 0, ['revive'])
  // The first claim of a plain job writes nothing.
  explore(written(undefined, job.failed(job.DEFAULT_METADATA, undefined)), 1, ['plain job fails'])
  explore(written(undefined, job.requeued(job.DEFAULT_METADATA, undefined)), 0, ['plain job is requeued'])
})

test('a push stores its options, and leaves the others to the queue’s defaults', () => {
  assert.deepEqual(job.pushed(OPTIONS, PLACE), { ...OPTIONS, ...PLACE, writes: 1 })
  const { fromDefaults, ...values } = job.pushed({ attempts: 2 }, {})
  assert.deepEqual(values, { attempts: 2, backoffMs: 1_000, backoffFactor: 2, writes: 1 })
  assert.deepEqual(fromDefaults?.toSorted(), ['backoffFactor', 'backoffMs', 'timeLimitMs'])
  assert.equal(job.plainMetadata(undefined), job.DEFAULT_METADATA)
  assert.deepEqual(job.plainMetadata({ attempts: 3 }), { ...job.DEFAULT_METADATA, attempts: 3 })
})

test('a job that starts afresh keeps its options, and nothing of its history', () => {
  const used = { ...OPTIONS, ...PLACE, ...HISTORY, writes: 3 }
  assert.deepEqual(job.revived({ ...used, tries: 7 }), { ...OPTIONS, ...PLACE, writes: 1 })
  assert.deepEqual(job.revived(undefined), { attempts: 1, backoffMs: 0, backoffFactor: 1, writes: 1 })
  assert.deepEqual(job.inherited({ ...used, afterActive: false, nonce: 'old' }, 8, 50, 'next'), {
    nonce: 'next',
    ...OPTIONS,
    ...PLACE,
    pushedMs: 50,
    writes: 9,
  })
})

test('a delay sends a job to the back, and a promotion ends the delay', () => {
  const first = { ...job.DEFAULT_METADATA, front: true }
  const delayed = job.delayedUntil(first, 70)
  assert.deepEqual(delayed, { ...job.DEFAULT_METADATA, atMs: 70 })
  assert.deepEqual(job.promoted({ version: 1, value: delayed }), { ...job.DEFAULT_METADATA, writes: 1 })
  assert.deepEqual(job.replaced(first, 2, 70), { ...first, atMs: 70, writes: 3 })
  assert.deepEqual([undefined, first, delayed, { ...first, error: 'thrown' }].map(job.hasFirstKey), [
    true,
    true,
    false,
    false,
  ])
})

test('only attempts that did not fail can be free stalls, up to the limit', () => {
  const free = (more: Partial<JobMetadata>): readonly number[] =>
    [1, 2, 3, 4, 5].map((attempt) => job.freeStallsOf({ ...job.DEFAULT_METADATA, ...more }, attempt))
  assert.deepEqual(free({}), [0, 0, 0, 0, 0])
  assert.deepEqual(free({ maxStalls: 2 }), [0, 1, 2, 2, 2])
  assert.deepEqual(free({ maxStalls: 2, failures: 2 }), [0, 0, 0, 1, 2])
})
