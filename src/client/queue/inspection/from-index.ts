/**
 * Asks the servers' index about a queue's live jobs. A scan of the keys also walks over the tombstones of all finished
 * jobs, so it is only the fallback: for narrow roles, a queue without an index, and keys that were copied to etcd.
 */
import { EMPTY, SkeinError, utf8 } from '../../../platform/base/index.ts'
import {
  JOB_LIST,
  KEY_VALUE,
  type JobPage,
  type PackedResponse,
  type QueueSummary,
} from '../../../protocol/etcd/index.ts'
import { codecs } from '../../base/codec.ts'
import { entryOf, type Entry } from '../../keys/entry.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import { keyIn, type Records } from '../key-layout.ts'
import { packedOperation } from '../packed.ts'

export type IndexReader = { readonly client: StoreCalls; readonly records: Records }
type ListedSection = 'claims' | 'held' | 'workers' | 'due'

/** Scanning a queue with fewer keys is as quick, and leaves no index behind for a misspelt name. */
const MIN_INDEXED_KEYS = 1_000
const PAGE = 256

/** Whether the servers cannot answer from an index, or not this user. A very long queue name is invalid for one. */
export function lacksIndex(error: unknown): boolean {
  const codes: readonly string[] = ['permission-denied', 'invalid-request', 'unimplemented']
  return error instanceof SkeinError && codes.includes(error.code)
}

/** Builds the index of a large queue, if no worker or producer has yet. Undefined if there is no index. */
export async function readSummary(
  { client, records }: IndexReader,
  options: CallOptions = {},
): Promise<QueueSummary | undefined> {
  const run = async (action: 'summary' | 'index'): Promise<PackedResponse> =>
    (await commitUnconditionally(client, [packedOperation(records, action)], options)).results[0]
  try {
    let { summary } = await run('summary')
    if (summary !== undefined) return summary
    const keys = await records.all.scan({ ...options, keysOnly: true, limit: MIN_INDEXED_KEYS }).all()
    while (summary === undefined && keys.length === MIN_INDEXED_KEYS) {
      await run('index')
      ;({ summary } = await run('summary'))
    }
    return summary
  } catch (error) {
    // A cluster that follows an etcd accepts no write.
    if (lacksIndex(error) || (error instanceof SkeinError && error.code === 'following')) return undefined
    throw error
  }
}

/** Reads a page of a section's keys, or with `ids` the batches that have those jobs. It must be a transaction's first operation. */
export function sectionOperation(
  records: Records,
  section: ListedSection,
  {
    after = EMPTY,
    limit = PAGE,
    ids = [],
  }: { readonly after?: Uint8Array; readonly limit?: number; readonly ids?: readonly string[] },
): Operation<{ readonly entries: readonly Entry<Uint8Array>[]; readonly next: Uint8Array } | undefined> {
  const list = packedOperation(records, 'list', {
    ids,
    query: { list: JOB_LIST[section], after, limit, revisions: [] },
  })
  const prefixBytes = keyIn(records.all, `${section}/`).length
  const entriesOf = ({ kvs }: JobPage): readonly Entry<Uint8Array>[] =>
    kvs.flatMap((bytes) => {
      const kv = KEY_VALUE.decode(bytes)
      return kv.ok ? [entryOf(codecs.bytes, prefixBytes, kv.value)] : []
    })
  return {
    ...list,
    read(response) {
      const { page } = list.read(response)
      return page?.isIndexed === true ? { entries: entriesOf(page), next: page.next } : undefined
    },
  }
}

/** The live keys of a section, in key order. The pages are of different revisions. `onIndexed` tells that the index has answered. */
export async function* sectionPages(
  { client, records }: IndexReader,
  section: ListedSection,
  pageSize: number,
  options: CallOptions = {},
  onIndexed?: () => void,
): AsyncGenerator<readonly Entry<Uint8Array>[], void, void> {
  const limit = Math.min(pageSize, PAGE)
  const view = records.all.with({ codec: codecs.bytes, prefix: `${section}/` })
  let isIndexed = true
  for (let last = ''; ;) {
    const list = sectionOperation(records, section, { after: utf8(last), limit })
    const page: ReturnType<typeof list.read> = isIndexed
      ? await commitUnconditionally(client, [list], options).then(
          ({ results }) => results[0],
          (error: unknown) => (lacksIndex(error) ? undefined : Promise.reject(error)),
        )
      : undefined
    isIndexed = page !== undefined
    if (isIndexed) onIndexed?.()
    const entries =
      page?.entries ?? (await view.scan({ ...options, from: last === '' ? '' : `${last}\0`, limit }).all())
    if (entries.length > 0) yield entries
    if (page === undefined ? entries.length < limit : page.next.length === 0) return
    last = entries.at(-1)?.key ?? last
  }
}

export async function liveEntries(
  host: IndexReader,
  section: ListedSection,
  { limit = Infinity, ...options }: CallOptions & { readonly limit?: number } = {},
): Promise<readonly Entry<Uint8Array>[]> {
  const entries: Entry<Uint8Array>[] = []
  if (limit === 0) return entries
  for await (const page of sectionPages(host, section, limit, options)) if (entries.push(...page) >= limit) break
  return entries.slice(0, limit)
}
