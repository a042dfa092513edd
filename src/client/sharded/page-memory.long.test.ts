/** The client's memory for one page across many shards, each of which fills its response. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { createSimulation } from '../../lab/index.ts'
import { EMPTY, text, utf8 } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { INDEX_RESPONSE } from '../../protocol/wire/index.ts'
import type { DeadlineHost } from '../keys/deadline.ts'
import { NO_READ } from '../keys/indexes/index-requests.ts'
import { createCalls, type Call } from '../rpc/index.ts'
import type { Routing } from './routing.ts'
import type { Shard, ShardMap } from './shard-map.ts'
import { ShardedIndexRequests } from './sharded-indexes.ts'

const MIB = 1_048_576
const SHARDS = 120
const LARGE = 'x'.repeat(MIB)

const startOf = (shard: number): string => String(shard).padStart(3, '0')

function recordOf(key: string, record: object): KeyValue {
  const versions = { createRevision: 1, modRevision: 1, version: 1, lease: 0n }
  return { key: utf8(key), value: utf8(JSON.stringify(record)), ...versions }
}

/** Every shard has a small record in the page. The later a shard answers, the earlier its large ones are. */
function responseOf(shard: number): Uint8Array {
  const large = [1, 2, 3, 4].map((i) => recordOf(`${startOf(shard)}/${i}`, { n: 4 * (SHARDS - shard) + i, LARGE }))
  return INDEX_RESPONSE.encode({
    kvs: [recordOf(`${startOf(shard)}/0`, { n: 0 }), ...large],
    incomplete: [recordOf(`${startOf(shard)}/lacking`, { LARGE })],
    more: false,
    count: 5,
    isReady: true,
    isTotal: true,
    indexes: [],
  })
}

function shardAt(key: Uint8Array): Shard {
  const at = Number.parseInt(text(key), 10) || 0
  const [start, end] = [at === 0 ? EMPTY : utf8(startOf(at)), at === SHARDS - 1 ? EMPTY : utf8(startOf(at + 1))]
  return { name: String(at), start, end, clusterId: 0n, leader: 0n, holders: [] }
}

test('a page across shards holds no more memory for more shards', async () => {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc') as () => void
  const heldBytes = (): number => {
    // The second collection waits until the first has freed its buffers.
    collectGarbage()
    collectGarbage()
    return process.memoryUsage().arrayBuffers
  }
  const beforeBytes = heldBytes()
  let peakBytes = 0
  const callOf =
    (shard: number): Call =>
    async ({ decode }) => {
      await nextTurn()
      if (shard % 20 === 19) peakBytes = Math.max(peakBytes, heldBytes() - beforeBytes)
      const decoded = decode(responseOf(shard))
      return decoded.ok ? decoded.value : assert.fail(decoded.error.message)
    }
  const map = { at: async (key: Uint8Array) => shardAt(key) } as Partial<ShardMap> as ShardMap
  const open = ({ name }: Shard) => ({ calls: { call: callOf(Number(name)) } }) as ReturnType<Routing['open']>
  const { world } = createSimulation({ seed: 1, yieldMacrotask: nextTurn }).process('client')
  const host: DeadlineHost = {
    ...createCalls(world, { endpoints: ['unused:1'] }),
    closed: new AbortController().signal,
  }
  const read = { ...NO_READ, from: '\x01', to: '\xff', limit: 1_000, withCount: true, withIncomplete: true }

  const page = await new ShardedIndexRequests(map, { open }, host).query({ prefix: EMPTY, fields: ['n'] }, read, {})
  const small = Array.from({ length: SHARDS }, (_, shard) => `${startOf(shard)}/0`)
  assert.deepEqual(
    page.kvs.map(({ key }) => text(key)),
    [...small, '119/1', '119/2', '119/3', '119/4'],
  )
  assert.deepEqual([page.more, page.count, page.incomplete.length], [true, 5 * SHARDS, 1])
  // The shards send 600 MiB. Up to 16 responses of 5 MiB are in flight.
  assert.ok(peakBytes < 100 * MIB, `the client held ${Math.round(peakBytes / MIB)} MiB`)
})
