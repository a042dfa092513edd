/** What `skein doctor` says about stored lifecycle rules. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { BucketVersions, Client } from '../../client/index.ts'
import { examineLifecycle } from './lifecycle.ts'

test('flawed rules of all buckets are named, although another bucket is deleted meanwhile', async () => {
  const list = async () => Array.from({ length: 40 }, (_, at) => ({ name: `b${at}`, createdMs: 0 }))
  const versions = async (name: string): Promise<BucketVersions> => {
    if (name === 'b3') throw new SkeinError(failure('invalid-request', 'there is no such bucket'))
    return { state: 'never', ...(name === 'b39' && { flaws: [{ id: 'scraps', flaw: 'It has two prefixes.' }] }) }
  }
  const findings = await examineLifecycle(
    { buckets: { list, versions } as unknown as Client['buckets'] },
    () => () => undefined,
  )
  assert.deepEqual(
    findings.map(({ what, evidence }) => [what, evidence.join()]),
    [['Lifecycle rule "scraps" of bucket b39 does not work as written', 'It has two prefixes.']],
  )
})
