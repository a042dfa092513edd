/** Tests what an update reports if its turn does not come. */
import assert from 'node:assert/strict'
import { clusterTest } from '../simulated.testkit.ts'

clusterTest('a queued update does not take an outage for contention', async ({ clients: [ann], cluster }) => {
  const update = async (timeoutMs: number) => ann.with<number>({}).update('n', (n = 0) => n + 1, { timeoutMs })
  await update(5_000)
  const ahead = Array.from({ length: 40 }, async () => update(5_000))
  await assert.rejects(ahead[0]?.then(async () => update(30)) as Promise<unknown>, { code: 'contended' })
  await Promise.all(ahead)

  cluster.servers[0]?.crash({ silent: true })
  await Promise.all([
    assert.rejects(update(1_000)),
    assert.rejects(update(500), { code: 'timed-out', retryable: true }),
  ])
})
