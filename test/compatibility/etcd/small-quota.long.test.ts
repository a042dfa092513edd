/**
 * Tests a quota of 13 pages, as etcd's tests do. An empty database must accept writes, and a full one must recover
 * after compaction and defragmentation.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startCluster } from '../../support/cluster.testkit.ts'
import { missing, startEtcd } from './etcd.testkit.ts'

const QUOTA_BYTES = 13 * 4096

type Answer = { readonly code?: number; readonly header?: { readonly revision: string }; readonly dbSize?: string }

async function testBody(endpoint: string): Promise<readonly unknown[]> {
  const post = async (path: string, body: object): Promise<Answer> => {
    const response = await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
    return (await response.json()) as Answer
  }
  const put = async (key: string, bytes: number): Promise<number | undefined> =>
    (await post('kv/put', { key: btoa(key), value: btoa('b'.repeat(bytes)) })).code
  const small = await put('first', 64)
  let taken = 0
  while (taken < 100 && (await put('second', 4096)) === undefined) taken++
  const { alarms } = (await post('maintenance/alarm', {})) as {
    alarms?: readonly { memberID: string; alarm: string }[]
  }
  const refused = await put('third', 64)
  const { header } = await post('maintenance/status', {})
  await post('kv/compaction', { revision: header?.revision, physical: true })
  await post('maintenance/defragment', {})
  for (const alarm of alarms ?? []) await post('maintenance/alarm', { action: 'DEACTIVATE', ...alarm })
  return [small, taken > 0 && taken < 100, alarms?.map(({ alarm }) => alarm), refused, await put('fourth', 64)]
}

test('a small quota accepts writes, fills up and recovers, as in etcd', { skip: missing('etcd') }, async (t) => {
  const [skein, etcd] = await Promise.all([
    startCluster(1, { quotaBytes: QUOTA_BYTES, autoCompaction: { mode: 'periodic', retentionMs: 0 } }),
    startEtcd(1, ['--quota-backend-bytes', String(QUOTA_BYTES)]),
  ])
  t.after(() => Promise.all([skein.close(), etcd.close()]))
  const [ours, theirs] = await Promise.all([skein.endpoints[0] as string, etcd.endpoints[0] as string].map(testBody))
  assert.deepEqual(ours, theirs)
  assert.deepEqual(theirs, [undefined, true, ['NOSPACE'], 8, undefined])
})
