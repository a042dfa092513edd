/** Reads and writes the keys of a strong or a sharded space in the same way. */
import {
  type AdminClient,
  codecs,
  type Entry,
  type ShardedSpace,
  type View,
  type ViewOptions,
} from '../../src/client/index.ts'
import type { KeyValue, RangeResponse } from '../../src/protocol/etcd/index.ts'
import { usePage } from './page.tsx'
import { hasNoEnd, type KeyRange } from './readable-ranges.ts'
import { READ_MS } from './stale-reads.ts'

export type ReadOptions = { readonly serializable: boolean; readonly signal: AbortSignal }

export interface Keyspace {
  /** Reads up to `limit` keys, with the sizes of their values. */
  list(range: KeyRange, limit: number, options: ReadOptions): Promise<Pick<RangeResponse, 'kvs' | 'more'>>
  /** Reads a key. `last` is the previous result, whose value is not transferred again if that can be avoided. */
  read(key: Uint8Array, last: ReadKey | undefined, options: ReadOptions): Promise<ReadKey>
  with<T>(options: ViewOptions<T>): Pick<View<T>, 'when' | 'op' | 'txn'>
}

export type ReadKey = {
  readonly kv: KeyValue | undefined
  /** Identifies the space's generation, because a recreated space may reuse revisions. */
  readonly clusterId?: bigint | undefined
}

const SIZES = { keysOnly: true, withValueSizes: true } as const

/** Returns a function for the current space's keys. Do not cache its result: a login or a failover replaces it. */
export function useKeyspace(): () => Keyspace {
  const { cluster, route, kind } = usePage()
  return () => (kind === 'sharded' ? sharded(cluster.sharded(route.space)) : strong(cluster.client(route.space)))
}

function strong(client: AdminClient): Keyspace {
  return {
    list: (range, limit, { serializable, signal }) =>
      client.range({ ...range, ...SIZES, limit, withoutCount: true, serializable }, { timeoutMs: READ_MS, signal }),
    async read(key, last, { serializable, signal }) {
      const options = { timeoutMs: READ_MS, signal }
      const { header, kvs } = await client.range({ key, keysOnly: true, serializable }, options)
      const isSame = last?.clusterId === header?.clusterId && last?.kv?.modRevision === kvs[0]?.modRevision
      if (last !== undefined && isSame) return last
      const found = kvs.length === 0 ? undefined : await client.range({ key, serializable }, options)
      return { kv: found?.kvs[0], clusterId: (found?.header ?? header)?.clusterId }
    },
    with: (options) => client.with(options),
  }
}

function sharded(space: ShardedSpace): Keyspace {
  const keys = space.with({ codec: codecs.bytes })
  return {
    async list({ key: from, rangeEnd: to }, limit, { signal }) {
      const range = { from, ...(!hasNoEnd(to) && { to }) }
      const entries = await keys.scan({ ...range, ...SIZES, limit, pageSize: limit, timeoutMs: READ_MS, signal }).all()
      return { kvs: entries.map(keyValueOf), more: entries.length === limit }
    },
    async read(key, _last, options) {
      const entry = await keys.get(key, { ...options, timeoutMs: READ_MS })
      return { kv: entry && keyValueOf(entry) }
    },
    with: (options) => space.with(options),
  }
}

export const keyValueOf = (entry: Entry<Uint8Array>): KeyValue => ({ ...entry, key: entry.keyBytes })
