/** Audits a space's uncompacted history against the changes that the notary (a transparency log) has signed. */
import { equalBytes, SkeinError } from '../../platform/base/index.ts'
import type { Client, WatchBatch } from '../../client/index.ts'
import { hashOfChange } from '../proof/index.ts'
import type { Journal } from './tree-store.ts'
import type { Leaf } from './leaves.ts'

export type Audit = {
  /** The first and the last revision that were compared. Compacted changes cannot be compared any more. */
  readonly from: number
  readonly to: number
  /** The number of changes in the space's history that match those signed in the notary's log. */
  readonly equal: number
  /** The first mismatches between the space's history and the notary's log, in order of revision. */
  readonly differences: readonly Difference[]
}

export type Difference = {
  readonly revision: number
  /**
   * The key whose change in the space does not match the notary's log. Absent if a signed change is missing from the
   * space.
   */
  readonly key?: Uint8Array
}

const MAX_DIFFERENCES = 100

export async function audit(client: Client, journal: Journal): Promise<Audit> {
  // Capture the last signed revision first: the notary may sign more changes during the audit.
  const { revision: to, note } = journal
  const { header } = await client.range({ key: '/', countOnly: true })
  // Compare only up to the space's current revision: if it was rolled back, a watch would wait forever for the later
  // ones.
  const reached = Math.min(to, header?.revision ?? 0)
  let from = note.first
  for (;;) {
    try {
      return await compare(client, journal, { from, to, reached })
    } catch (error) {
      const oldest = error instanceof SkeinError && error.code === 'compacted' ? error.details['compactRevision'] : 0
      if (typeof oldest !== 'number' || oldest <= from) throw error
      if (oldest > to) return { from: oldest, to, equal: 0, differences: [] }
      from = oldest
    }
  }
}

async function compare(
  client: Client,
  journal: Journal,
  { from, to, reached }: Pick<Audit, 'from' | 'to'> & { readonly reached: number },
): Promise<Audit> {
  const differences: Difference[] = []
  let equal = 0
  const differ = (difference: Difference): void => {
    if (differences.length < MAX_DIFFERENCES) differences.push(difference)
  }
  const signed = journal.between(from, to)
  let next = await signed.next()
  /** Skips the signed changes before `revision`, and reports each as missing from the space's history. */
  const skipTo = async (revision: number): Promise<void> => {
    for (; next.done !== true && next.value.revision < revision; next = await signed.next())
      differ({ revision: next.value.revision })
  }
  // Skip the comparison for a space at revision 1: it is empty, so a watch would wait forever for its first change.
  if (from <= reached && reached > 1)
    for await (const observed of changes(client, from, reached)) {
      await skipTo(observed.revision)
      const leaf: Leaf | undefined = next.done === true ? undefined : next.value
      const isSame = leaf?.revision === observed.revision && equalBytes(leaf.hash, observed.hash)
      if (isSame) equal++
      else differ({ revision: observed.revision, key: observed.key })
      if (leaf?.revision === observed.revision) next = await signed.next()
    }
  await skipTo(to + 1)
  return { from, to, equal, differences }
}

/** Yields the space's changes from revision `from` to `to` inclusive, as Merkle leaves. */
async function* changes(client: Client, from: number, to: number): AsyncGenerator<Leaf & { readonly key: Uint8Array }> {
  const watched = client.watch({ prefix: '', startRevision: from })
  try {
    for await (const batch of watched) {
      for (const event of batch.events) {
        if (event.kv.modRevision > to) return
        yield leafOf(event)
      }
      if (batch.revision >= to) return
    }
  } finally {
    watched.close()
  }
}

function leafOf({ type, kv }: WatchBatch['events'][number]): Leaf & { readonly key: Uint8Array } {
  const { key, value, modRevision: revision } = kv
  return { key, revision, hash: hashOfChange(type === 'put' ? { key, value, revision } : { key, revision }) }
}
