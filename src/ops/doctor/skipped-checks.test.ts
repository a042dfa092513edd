/** A check of `skein doctor` whose request fails does not pass. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../client/index.ts'
import { refuse, type FailureCode } from '../../platform/base/index.ts'
import { examineLifecycle } from './lifecycle.ts'
import { SkippedChecks } from './skipped-checks.ts'

test('a failed request is a finding, a denied one is named, and a deleted bucket is neither', async () => {
  const list = async () => ['timed-out', 'permission-denied', 'not-found'].map((name) => ({ name }))
  const versions = async (bucket: FailureCode) => refuse(bucket, 'why')
  const skipped = new SkippedChecks()
  await examineLifecycle({ buckets: { list, versions } as unknown as Client['buckets'] }, skipped.skip)
  assert.deepEqual(skipped.findings()[0]?.evidence, ['the lifecycle rules of timed-out: why'])
  assert.deepEqual([...skipped.denied], ['the lifecycle rules of permission-denied'])
})
