/** `followAll` shows only states that existed. */
import assert from 'node:assert/strict'
import { clusterTest } from '../simulated.testkit.ts'

clusterTest('followAll yields one map for each transaction', async ({ simulation, clients: [client] }) => {
  const accounts = client.with<number>({ prefix: 'accounts/' })
  const sizesAtErrors: number[] = []
  const live = accounts.followAll({}, { onError: () => void sizesAtErrors.push(live.current.size) })
  const seen: number[][] = []
  const reading = (async () => {
    for await (const map of live) seen.push([...map.values()])
  })()
  await simulation.sleep(500)
  const empty = live.current
  const broken = client
    .with({ codec: { name: 'broken', encode: () => Uint8Array.of(0), decode: String } })
    .op.put('accounts/x', '')
  await client.txn().do(accounts.op.put('ann', 1), broken, accounts.op.put('bob', 9)).commit()
  await client.txn().do(accounts.op.put('ann', 2), accounts.op.put('bob', 8)).commit()
  await simulation.sleep(500)
  assert.deepEqual([[...empty.values()], [...live.current.values()], sizesAtErrors], [[], [2, 8], [2]])
  await accounts.deleteRange({})
  await simulation.sleep(500)
  live.close()
  await reading
  assert.deepEqual(seen, [[], [1, 9], [2, 8], []])
})
