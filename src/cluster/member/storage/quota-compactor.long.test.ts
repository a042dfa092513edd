/** The default compaction policy: how much it removes, in which order, and its effect on writes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { EMPTY_STORE_BYTES } from '../../../platform/world/index.ts'
import { connectClient, type Client } from '../../../client/index.ts'
import { fakeCompactor } from './compactor.testkit.ts'
import { SMALL, clusterTest, type ClusterTest } from '../scenario.testkit.ts'

const LIMIT_BYTES = 1_000_000
const MINUTE_MS = 60_000

/** A fake store with 100 bytes per revision, plus `liveBytes` that compaction cannot free. */
function open({ revision = 1, liveBytes = 0, leads = true, minutesAgo = 0, maxChanges = Infinity } = {}) {
  const state = { nowMs: 0, leads, liveBytes }
  const store = { revision, compactedRevision: -1, addedBytes: 0, changeCount: 0 }
  const steps: number[] = []
  const timers: { readonly atMs: number; readonly act: () => void }[] = []
  const usedBytes = (): number => state.liveBytes + 100 * (store.revision - Math.max(1, store.compactedRevision))
  const clock = {
    monotonicMs: () => state.nowMs,
    setTimer(ms: number, act: () => void) {
      timers.push({ atMs: state.nowMs + ms, act })
      return { cancel() {} }
    },
  }
  const logged: string[] = []
  const diagnostics = { log: (_level: string, event: string) => void logged.push(event) }
  const history = fakeCompactor({ clock, diagnostics } as never, () => store, {
    rules: { retention: undefined, limits: { quotaBytes: LIMIT_BYTES, maxChanges }, isShard: false },
    leads: () => state.leads,
    usedBytes,
    compact({ revision: to }, done) {
      steps.push(to)
      store.compactedRevision = to
      done(undefined)
    },
  })
  const pass = (ms: number): void => {
    for (const endMs = state.nowMs + ms; state.nowMs < endMs;) {
      state.nowMs += 1_000
      for (const timer of timers.splice(0))
        if (timer.atMs <= state.nowMs) timer.act()
        else timers.push(timer)
    }
  }
  const write = (count: number, changesEach: number = 1): void => {
    store.revision += count
    store.changeCount += count * changesEach
    store.addedBytes += count * 100
  }
  pass(minutesAgo * MINUTE_MS)
  return { history, store, steps, state, logged, usedBytes, pass, write }
}

test('above half the quota, the older half of the history is compacted as often as needed', () => {
  const { store, steps, logged, pass, write } = open()
  write(4_999)
  pass(3 * MINUTE_MS)
  assert.deepEqual(steps, [])
  write(1_000)
  pass(10_000)
  assert.deepEqual(steps, [2_501])
  assert.deepEqual(logged, ['history-cleared'])
  assert.equal(store.revision - store.compactedRevision, 3_499)
})

test('the cap counts each change of a transaction, and assumes the worst of the history before a restart', () => {
  const { steps, pass, write } = open({ minutesAgo: 2, maxChanges: 1_000 })
  write(16, 60)
  pass(2 * MINUTE_MS)
  assert.deepEqual(steps, [])
  write(1, 60)
  pass(2 * MINUTE_MS)
  assert.deepEqual(steps, [18])
  assert.deepEqual(open({ revision: 18, minutesAgo: 2, maxChanges: 1_000 }).steps, [18])
})

test('a cap on changes compacts regardless of size, but never the last minute', () => {
  const { store, steps, pass, write } = open({ minutesAgo: 2, maxChanges: 1_000 })
  write(999)
  pass(2 * MINUTE_MS)
  assert.deepEqual(steps, [])
  write(10)
  pass(30_000)
  assert.deepEqual(steps, [], 'listings may still read at these revisions')
  pass(MINUTE_MS)
  assert.deepEqual(steps, [1_010])
  write(500)
  pass(2 * MINUTE_MS)
  assert.equal(store.revision - store.compactedRevision, 500)
})

test('the last minute is kept until three quarters of the quota are used', () => {
  const { steps, pass, write } = open({ minutesAgo: 2 })
  write(7_000)
  pass(30_000)
  assert.deepEqual(steps, [], 'watches that were interrupted go on from there')
  write(1_000)
  pass(5_000)
  assert.ok((steps[0] ?? 0) > 0)
})

test('a store that is full of history at startup is compacted in steps', () => {
  const { steps, usedBytes, pass } = open({ revision: 9_900 })
  pass(10_000)
  assert.deepEqual(steps, [4_951])
  assert.ok(usedBytes() < LIMIT_BYTES / 2)
})

test('if live data fills most of the quota, compaction does not run on every write', () => {
  const { steps, usedBytes, state, pass, write } = open({ liveBytes: 800_000 })
  write(1_000)
  pass(MINUTE_MS)
  assert.equal(usedBytes(), 800_000)
  const count = steps.length
  assert.ok(count < 12)
  for (let i = 0; i < 100; i++) {
    write(1)
    pass(5_000)
  }
  assert.equal(steps.length, count)
  state.liveBytes = 0
})

test('even a small compaction is tried before a write is rejected', () => {
  const { history, steps, pass, write } = open({ liveBytes: 950_000 })
  write(100)
  pass(MINUTE_MS)
  const count = steps.length
  write(1)
  assert.equal(history.makeRoom(), false)
  assert.equal(history.makeRoom(true), true)
  assert.equal(steps.length, count + 1)
  assert.equal(history.makeRoom(true), false, 'nothing is left that could go')
})

test('a follower compacts if the leader does not, at once if local writes wait', () => {
  const { history, steps, pass, write } = open({ leads: false })
  write(8_000)
  pass(10_000)
  assert.deepEqual(steps, [])
  pass(20_000)
  assert.equal(steps.length, 1)
  write(5_000)
  assert.equal(history.makeRoom(), true)
  assert.equal(steps.length > 1, true)
})

const QUOTA_BYTES = 200_000
const VALUE = 'x'.repeat(1_000)

function clientOf(it: ClusterTest): Client {
  const { world } = it.simulation.process('operator')
  return connectClient(world, { endpoints: it.cluster.endpoints, timeoutMs: 10_000 })
}

/** Overwrites one key repeatedly, with some concurrency. Returns 'ok' or the first error code. */
async function overwrite(client: Client, count: number): Promise<string> {
  for (let i = 0; i < count; i += 20) {
    const codes = await Promise.all(Array.from({ length: 20 }, () => codeOf(client.put('now', VALUE))))
    const other = codes.find((code) => code !== 'ok')
    if (other !== undefined) return other
  }
  return 'ok'
}

clusterTest(
  'a key can be overwritten indefinitely in each space, and compactions are logged',
  { server: { ...SMALL, quotaBytes: QUOTA_BYTES } },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    assert.equal(await overwrite(client, 500), 'ok')
    assert.ok(it.count('history-cleared') > 0)
    await client.spaces.create('orders')
    assert.equal(await overwrite(client.space('orders'), 500), 'ok')
    assert.equal(await overwrite(client, 300), 'ok')
    assert.deepEqual(await client.maintenance.alarms(), [])
    client.close()
  },
)

for (const [title, limitedBy, server] of [
  ['every server knows that the quota limits the history, also after a restart', 'quota', { quotaBytes: QUOTA_BYTES }],
  [
    'every server knows that the retention limits the history, also after a restart',
    'retention',
    { autoCompaction: { mode: 'periodic', retentionMs: 10_000 } },
  ],
] as const)
  clusterTest(title, { server }, async (it) => {
    await it.leader()
    await it.simulation.sleep(3_000)
    const client = clientOf(it)
    assert.equal((await client.historyBounds()).limitedBy, undefined)
    assert.equal(await overwrite(client, 300), 'ok')
    await it.simulation.sleep(MINUTE_MS)
    for (const each of it.cluster.servers) {
      each.crash()
      each.start()
    }
    await it.leader()
    for (const { address } of it.cluster.servers) {
      const pinned = connectClient(it.simulation.process('operator').world, { endpoints: [address] })
      assert.equal((await pinned.historyBounds()).limitedBy, limitedBy)
      pinned.close()
    }
    await client.compact((await client.put('last', '')).revision)
    assert.equal((await client.historyBounds()).limitedBy, undefined)
    client.close()
  })

clusterTest(
  'the pages of an empty store cause neither a compaction nor a refusal',
  { servers: 1, server: { ...SMALL, quotaBytes: EMPTY_STORE_BYTES + 10_000 } },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    for (let i = 0; i < 10; i++) await client.put('now', VALUE)
    await it.simulation.sleep(2 * MINUTE_MS)
    assert.equal(it.count('history-cleared'), 0)
    for (let i = 0; i < 300; i++) await client.put('now', VALUE)
    client.close()
  },
)

clusterTest(
  'a retention of 0 keeps everything, until the quota is reached',
  { server: { ...SMALL, quotaBytes: QUOTA_BYTES, autoCompaction: { mode: 'periodic', retentionMs: 0 } } },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    assert.equal(await overwrite(client, 1_000), 'quota-exceeded')
    assert.equal((await client.range({ key: 'now', revision: 2 })).kvs[0]?.value.length, VALUE.length)
    client.close()
  },
)

clusterTest(
  'a retention also compacts object metadata, but keeps its last minute',
  { servers: 1, server: { autoCompaction: { mode: 'periodic', retentionMs: 10_000 } } },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    for (const name of ['photos', 'videos', 'sounds']) await client.buckets.create(name)
    // Nothing is written to `default`, so it stays at revision 1.
    const compactions = () => it.count('auto-compaction') - it.count('auto-compaction', { revision: 1 })
    await it.simulation.sleep(MINUTE_MS - 1_000)
    assert.equal(compactions(), 0)
    await it.until('object metadata is compacted', () => compactions() > 0, 2 * MINUTE_MS)
    assert.equal((await client.buckets.list()).length, 3)
    client.close()
  },
)
