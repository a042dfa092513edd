/** Write latency for keys that move in a shard split. */
import assert from 'node:assert/strict'
import { clusterTest } from '../../member/scenario.testkit.ts'
import { clientOf } from '../available-replicas.testkit.ts'

const FOLDERS = ['d/', 'c/', 'b/'] as const
/** Open-loop load: a write starts at this interval. */
const EVERY_MS = 3
const BEFORE_MS = 300
const WRITES_AFTER = 50
/** Allowed latency ratio. Without `early-requests`, and with sequential entries after `give`, it would be about 2. */
const MAX_LATENCY_RATIO = 1.5

clusterTest('a write to a key that moves in a split is barely slower than others', { servers: 3 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users')
  const users = client.space('users', { kind: 'sharded' })
  /** Writes at a fixed rate, and returns the maximum latency. */
  const load = async (folder: string, goesOn: () => boolean): Promise<number> => {
    const times: Promise<number>[] = []
    const write = async (key: string): Promise<number> => {
      const beganMs = it.simulation.nowMs
      await users.put(key, 'value')
      return it.simulation.nowMs - beganMs
    }
    while (goesOn()) {
      times.push(write(`${folder}${times.length % 100}`))
      await it.simulation.sleep(EVERY_MS)
    }
    return Math.max(...(await Promise.all(times)))
  }
  let [usualMs, pausedMs] = [0, 0]
  for (const folder of FOLDERS) {
    const endMs = it.simulation.nowMs + BEFORE_MS
    usualMs += await load(folder, () => it.simulation.nowMs < endMs)
    const done = it.count('part-cut', { step: 'done' })
    await client.spaces.split('users', folder)
    let after = 0
    pausedMs += await load(folder, () => it.count('part-cut', { step: 'done' }) === done || after++ < WRITES_AFTER)
  }
  assert.ok(
    pausedMs < usualMs * MAX_LATENCY_RATIO,
    `the slowest writes take ${pausedMs} ms during splits, and else ${usualMs} ms`,
  )
})
