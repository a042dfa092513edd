/** Writes, scans and watches during shard splits, in a simulated cluster. */
import assert from 'node:assert/strict'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import type { ShardedSpace } from '../../../client/index.ts'
import { clientOf } from '../available-replicas.testkit.ts'
import { clusterTest, type ClusterTest } from '../../member/scenario.testkit.ts'

const FOUR = { servers: 4 } as const
const FOLDERS = ['a/', 'h/', 'n/', 'y/'] as const
const ROUNDS = 30

/** Records each change's version, and asserts that none is missing, repeated or out of order. */
function createNotes(): { readonly seen: Map<string, number>; take(key: string, version: number): void } {
  const seen = new Map<string, number>()
  return {
    seen,
    take(key, version) {
      assert.equal(version, (seen.get(key) ?? 0) + 1, `the next version of ${key}`)
      seen.set(key, version)
    },
  }
}

async function follow(
  watch: ReturnType<ShardedSpace['watch']>,
  take: (key: string, version: number) => void,
  until: number,
): Promise<string> {
  let left = until
  for await (const { events } of watch) {
    for (const { entry } of events) take(entry.key, entry.version)
    left -= events.length
    if (left <= 0) break
  }
  return watch.token ?? assert.fail('a watch that has told something has a token')
}

/** Retries the split, which is rejected while the shard's replicas move. */
async function splitWithRetry(it: ClusterTest, at: string): Promise<void> {
  const endMs = it.simulation.nowMs + 60_000
  while ((await codeOf(clientOf(it).spaces.split('users', at))) !== 'ok') {
    assert.ok(it.simulation.nowMs < endMs, 'the cut does not begin')
    await it.simulation.sleep(200)
  }
}

async function untilParts(it: ClusterTest, count: number): Promise<void> {
  const endMs = it.simulation.nowMs + 60_000
  for (;;) {
    const parts = (await clientOf(it).spaces.list({ timeoutMs: 20_000 })).filter(({ shard }) => shard !== undefined)
    if (parts.length === count && parts.every(({ shard }) => shard?.parent === undefined)) return
    assert.ok(it.simulation.nowMs < endMs, 'the cut does not end')
    await it.simulation.sleep(50)
  }
}

clusterTest('writes, scans and watches across splits lose and duplicate nothing', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users')
  const users = client.space('users', { kind: 'sharded' })
  const [first, early] = [users.watch(), users.watch()]
  await Promise.all([first.started, early.started])
  const before = early.token
  early.close()

  const writing = Promise.all(
    FOLDERS.map(async (folder) => {
      for (let n = 0; n < ROUNDS; n++) {
        await users.put(`${folder}1`, String(n), { timeoutMs: 20_000 })
        await it.simulation.sleep(20)
      }
    }),
  )
  const notes = createNotes()
  const told = follow(first, notes.take, FOLDERS.length * ROUNDS)
  await it.until('all keys are there', () => notes.seen.size === FOLDERS.length)
  for (const [i, at] of ['m/', 'g/', 'x/'].entries()) {
    await splitWithRetry(it, at)
    const keys = (await users.scan({ pageSize: 1 }).all()).map(({ key }) => key)
    assert.deepEqual(
      keys,
      FOLDERS.map((folder) => `${folder}1`),
    )
    await untilParts(it, i + 2)
  }
  await writing
  const token = await told
  assert.deepEqual(
    Array.from(notes.seen.values()),
    FOLDERS.map(() => ROUNDS),
  )

  // A resume token from before all splits yields every change, and the newest only later ones.
  const again = createNotes()
  await follow(users.watch({ after: before ?? '' }), again.take, FOLDERS.length * ROUNDS)
  assert.deepEqual(Object.fromEntries(again.seen), Object.fromEntries(notes.seen))
  for (const folder of FOLDERS) await users.put(`${folder}1`, 'last')
  await follow(users.watch({ after: token }), notes.take, FOLDERS.length)
  assert.deepEqual(
    Array.from(notes.seen.values()),
    FOLDERS.map(() => ROUNDS + 1),
  )
})
