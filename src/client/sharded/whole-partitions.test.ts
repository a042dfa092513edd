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
