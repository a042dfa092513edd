/** Finds the duplicates that are older than their unique constraint. */
import { excerpt, failure, latin1, SkeinError, text } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import type { EntryInterval } from '../../../protocol/wire/index.ts'
import {
  ALL_ENTRIES,
  entriesAfter,
  entriesOfRecord,
  MAX_PAGE_RECORDS,
  parseIndexedRecord,
  scopedKeyOf,
} from '../../../protocol/wire/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { IndexRequests, IndexResult } from '../indexes/index-requests.ts'
import { headOfView } from '../indexes/scopes.ts'
import { fieldNamesOf, headsOf, keyInEntry, type Constraint } from './constraints.ts'
import { entriesWith } from './guards.ts'

const MAX_NAMED = { values: 20, keys: 5 } as const

type EntryPage = Pick<IndexResult, 'kvs' | 'more'>
export type DuplicateSource = { query(...call: Parameters<IndexRequests['query']>): Promise<EntryPage> }

/** The keys that share a value, for up to `most` values. A constraint without a partition covers all tenants. */
export async function findDuplicates(
  requests: DuplicateSource,
  constraint: Constraint,
  limits: CallOptions,
  most: number,
): Promise<readonly (readonly string[])[]> {
  const query = async (interval: EntryInterval, limit: number): Promise<EntryPage> => {
    const read = { ...interval, limit, reverse: false, withCount: false, withIncomplete: false, revision: 0 }
    return requests.query(constraint.definition, read, limits)
  }
  const groups: (readonly string[])[] = []
  for await (const head of repeatedHeads(constraint, query)) {
    // The scan has no single revision, so a value may only have moved to another record.
    const { kvs } = await query(entriesWith(head), MAX_NAMED.keys)
    if (kvs.length > 1 && groups.push(kvs.map(({ key }) => text(key))) === most) break
  }
  return groups
}

/** Rejects with `unique-violation`, which names the records. */
export async function checkForDuplicates(
  requests: Pick<IndexRequests, 'query'>,
  constraint: Constraint,
  limits: CallOptions,
): Promise<void> {
  const groups = await findDuplicates(requests, constraint, limits, MAX_NAMED.values)
  if (groups.length === 0) return
  const field = fieldNamesOf(constraint)
  const named = groups.map((keys) => keys.map((key) => excerpt(key)).join(' and ')).join('; ')
  const message = `the index is ready, but ${field} is not unique: it is equal in ${named}${groups.length === MAX_NAMED.values ? '; and perhaps more' : ''}`
  const [key = '', otherKey = ''] = groups[0] ?? []
  const hint =
    'Change or delete those records. Until then they can be edited, and no other record can take their value.'
  throw new SkeinError({ ...failure('unique-violation', message, { field, key, otherKey }), hint })
}

/** Equal values are neighbours in the index. */
async function* repeatedHeads(
  constraint: Constraint,
  query: (interval: EntryInterval, limit: number) => Promise<EntryPage>,
): AsyncGenerator<string> {
  const ofView = headOfView(constraint.definition)
  let rest = ofView === '' ? ALL_ENTRIES : entriesWith(ofView)
  let previous: string | undefined
  let reported: string | undefined
  for (let more = true; more;) {
    const page = await query(rest, MAX_PAGE_RECORDS)
    for (const kv of page.kvs) {
      const record = parseIndexedRecord(kv.value)
      const entry = firstEntryIn(constraint, rest, kv, record)
      if (entry === undefined) continue
      rest = entriesAfter(rest, entry, false)
      const head = entry.slice(0, entry.length - keyInEntry(constraint, kv.key).length)
      if (head === previous && head !== reported && headsOf(inPartitionOf(constraint, kv), record).includes(head))
        yield (reported = head)
      previous = head
    }
    more = page.more
  }
}

function inPartitionOf(constraint: Constraint, { key }: KeyValue): Constraint {
  const partition = scopedKeyOf(constraint.layout, latin1(key))?.partition ?? ''
  return partition === '' ? constraint : { ...constraint, definition: { ...constraint.definition, partition } }
}

/** A record with an array appears once for each element. */
function firstEntryIn(
  { layout }: Constraint,
  { from }: EntryInterval,
  { key }: KeyValue,
  record: object | undefined,
): string | undefined {
  const entries = entriesOfRecord(layout, latin1(key), record)
  return entries.filter((entry) => entry >= from).toSorted()[0]
}
