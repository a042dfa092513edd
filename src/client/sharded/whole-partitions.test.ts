import assert from 'node:assert/strict'
import { clusterTest } from '../simulated.testkit.ts'

clusterTest(
  'a scan of whole partition keys shows no half of a transaction after a compaction',
  async ({ clients: [client] }) => {
    const [shard] = await client.spaces.createSharded('users')
    const users = client.space('users', { kind: 'sharded' })
    const setAll = async (user: string, value: string): Promise<{ readonly revision: number }> =>
      users
        .txn()
        .do(...['a', 'b', 'c'].map((key) => users.op.put(`${user}/${key}`, value)))
        .commit()
    for (const user of ['ann', 'bob', 'zoe']) await setAll(user, '1')
    const seen: string[] = []
    // The first page ends inside `bob/`.
    for await (const { value } of users.scan({ pageSize: 4, wholePartitions: true })) {
      if (seen.push(value) > 1) continue
      const { revision } = await setAll('bob', '2')
      await client.space(shard?.name ?? '').compact(revision)
    }
    assert.equal(seen.join(''), '111222111')
  },
)

for (const [reverse, completed, added, expected] of [
  [false, 'ann/balance', 'ann/savings', 'ann bob max zoe'],
  [true, 'zoe/balance', 'zoe/assets', 'zoe max bob ann'],
] as const)
  clusterTest(`a scan that resumes after ${completed} skips the new key ${added}`, async ({ clients: [client] }) => {
    const [shard] = await client.spaces.createSharded('users')
    const users = client.space('users', { kind: 'sharded' })
    for (const user of ['ann', 'bob', 'max', 'zoe']) await users.put(`${user}/balance`, '100')
    const seen: string[] = []
    for await (const { key } of users.scan({ pageSize: 2, wholePartitions: true, reverse })) {
      if (seen.push(key.slice(0, 3)) > 1) continue
      const { revision } = await users.txn().do(users.op.put(completed, '40'), users.op.put(added, '60')).commit()
      await client.space(shard?.name ?? '').compact(revision)
    }
    assert.equal(seen.join(' '), expected)
  })
