/** Encodes the client's stored records: identity, cache, local writes and the batch in flight. */
import type {
  Batch,
  EntryKey,
  FormerName,
  EntryValue,
  Identity,
  Name,
  LocalWrite,
  RejectedWrite,
  WriteDot,
} from './types.ts'

export type Records = Map<string, string | undefined>

export type Stored = {
  readonly identity: Identity | undefined
  readonly batch: Batch | undefined
  readonly seen: readonly WriteDot[]
  readonly cells: ReadonlyMap<EntryKey, readonly EntryValue[]>
  readonly writes: readonly LocalWrite[]
  readonly kept: readonly LocalWrite[]
  readonly refused: readonly RejectedWrite[]
  readonly formerNames: Map<Name, FormerName>
}

/** Helpers that stage record changes for the next commit to local storage. `undefined` deletes a record. */
export const stage = {
  identity: (to: Records, identity: Identity): unknown => to.set('identity', JSON.stringify(identity)),
  batch: (to: Records, batch: Batch | undefined): unknown => to.set('batch', batch && JSON.stringify(batch)),
  seen: (to: Records, seen: ReadonlyMap<string, number>): unknown => to.set('seen', JSON.stringify(Array.from(seen))),
  cell: (to: Records, entryKey: EntryKey, values: readonly EntryValue[]): unknown =>
    to.set(`cell ${entryKey}`, values.length === 0 ? undefined : JSON.stringify(values, withSums)),
  write: (to: Records, write: LocalWrite): unknown => to.set(`write ${write.id}`, JSON.stringify(write)),
  noWrite: (to: Records, id: number): unknown => to.set(`write ${id}`, undefined),
  kept: (to: Records, write: LocalWrite): unknown => to.set(`kept ${write.id}`, JSON.stringify(write)),
  notKept: (to: Records, id: number): unknown => to.set(`kept ${id}`, undefined),
  refused: (to: Records, refused: RejectedWrite): unknown => to.set(`refused ${refused.id}`, JSON.stringify(refused)),
  /** Records a tab's last accepted write (`TAB:NUMBER`), for deduplication. */
  taken: (to: Records, from: string): unknown => to.set(`tab ${from.split(':')[0]}`, from.split(':')[1]),
  renamed: (to: Records, before: Name, now: FormerName | undefined): unknown =>
    to.set(`renamed ${before}`, now && JSON.stringify(now)),
  notRefused: (to: Records, id: number): unknown => to.set(`refused ${id}`, undefined),
} as const

function withSums(_key: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value
}

export function readRecords(records: ReadonlyMap<string, string>): Stored {
  const record = (name: string): unknown => {
    const text = records.get(name)
    return text === undefined ? undefined : JSON.parse(text)
  }
  const cells = new Map<EntryKey, readonly EntryValue[]>()
  const writes: LocalWrite[] = []
  const kept: LocalWrite[] = []
  const refused: RejectedWrite[] = []
  const formerNames = new Map<Name, FormerName>()
  for (const [name, text] of records) {
    if (name.startsWith('write ')) writes.push(JSON.parse(text) as LocalWrite)
    else if (name.startsWith('kept ')) kept.push(JSON.parse(text) as LocalWrite)
    else if (name.startsWith('refused ')) refused.push(JSON.parse(text) as RejectedWrite)
    else if (name.startsWith('renamed ')) formerNames.set(name.slice('renamed '.length), JSON.parse(text) as FormerName)
    else if (name.startsWith('cell ')) {
      const values = JSON.parse(text) as readonly (Omit<EntryValue, 'sum'> & { readonly sum: string })[]
      cells.set(
        name.slice('cell '.length),
        values.map(({ name: write, value, timeMs, sum }) => ({ name: write, value, timeMs, sum: BigInt(sum) })),
      )
    }
  }
  const byId = (a: { readonly id: number }, b: { readonly id: number }): number => a.id - b.id
  return {
    identity: record('identity') as Identity | undefined,
    batch: record('batch') as Batch | undefined,
    seen: ((record('seen') ?? []) as readonly [string, number][]).map(([actorId, number]) => ({
      run: actorId,
      number,
    })),
    cells,
    writes: writes.sort(byId),
    kept: kept.sort(byId),
    refused: refused.sort(byId),
    formerNames,
  }
}
