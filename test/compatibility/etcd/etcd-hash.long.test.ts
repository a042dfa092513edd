/**
 * Gives Debian's etcd and Skein the same changes, and compares what both say of them: `HashKV` must be the same number.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Client, codecs, Skein } from '../../../src/index.ts'
import { startCluster } from '../../support/cluster.testkit.ts'
import { missing, startEtcd } from './etcd.testkit.ts'

const CHANGES = 400
const MODULUS = 2 ** 31 - 1

test('Skein and etcd have the same checksum for the same data', { skip: missing('etcd') }, async () => {
  const [etcd, cluster] = await Promise.all([startEtcd(1), startCluster(1)])
  const sides = [etcd, cluster].map(({ endpoints }) => ({
    address: endpoints[0] as string,
    client: Skein.connect({ endpoints, timeoutMs: 60_000 }),
  }))
  const onBoth = (change: (client: Client) => Promise<unknown>): Promise<unknown> =>
    Promise.all(sides.map(async ({ client }) => change(client)))
  const compare = async (revision: number): Promise<void> => {
    const [theirs, ours] = await Promise.all(
      sides.map(async ({ client, address }) => {
        const { hash, compactRevision } = await client.maintenance.hashKv(address, revision)
        return { revision, hash, compactRevision }
      }),
    )
    assert.deepEqual(ours, theirs)
  }
  try {
    const lease = { method: 'POST', body: JSON.stringify({ ID: '77', TTL: '3600' }) }
    for (const { address } of sides) assert.ok((await fetch(`http://${address}/v3/lease/grant`, lease)).ok)
    let state = 20_261
    const random = (below: number): number => (state = (state * 48_271) % MODULUS) % below
    const revisionNow = async (): Promise<number> => (await sides[0]?.client.range({ key: 'x' }))?.header?.revision ?? 0
    for (let i = 1; i <= CHANGES; i++) {
      const [key, other] = [`k${random(40)}`, `t${random(40)}`]
      const what = random(10)
      await onBoth(async (client) => {
        if (what < 5) return client.put(key, `value ${i}`, what === 0 ? { lease: 77n } : {})
        if (what < 7) return client.deleteRange({ key })
        if (what < 8) return client.deleteRange({ key: `k${i % 4}`, rangeEnd: `k${(i % 4) + 1}` })
        const { op } = client.with({ codec: codecs.text })
        return client.txn().do(op.put(key, 'a'), op.put(other, 'b')).commit()
      })
      if (i % 40 !== 0) continue
      const revision = await revisionNow()
      await compare(revision)
      await compare(revision - random(10))
      if (i % 80 === 0) await onBoth(async (client) => client.compact(revision - 5, { physical: true }))
      await compare(revision)
    }
    // With no keys left, etcd's hash depends on compaction leftovers, so compaction must have completed (`physical`).
    await onBoth(async (client) => client.put('last', 'one'))
    const before = await revisionNow()
    await onBoth(async (client) => client.compact(before, { physical: true }))
    await onBoth(async (client) => client.deleteRange({ key: 'a', rangeEnd: 'z' }))
    await compare(before + 1)
    await onBoth(async (client) => client.compact(before + 1, { physical: true }))
    await onBoth(async (client) => client.put('new', 'one'))
    await compare(before + 2)
  } finally {
    for (const { client } of sides) client.close()
    await Promise.all([etcd.close(), cluster.close()])
  }
})
