/** Compares the history that a space still has with what a notary has signed. */
import { equalBytes, SkeinError } from '../../platform/base/index.ts'
import type { Client, WatchBatch } from '../../client/index.ts'
import { hashOfChange } from '../proof/index.ts'
import type { Journal } from './tree-store.ts'
import type { Leaf } from './leaves.ts'

export type Audit = {
  /** The first and the last revision that were compared. Compacted changes cannot be compared any more. */
  readonly from: number
  readonly to: number
  /** The number of changes that are equal to the signed ones. */
  readonly equal: number
  /** The first differences, in order of revision. */
  readonly differences: readonly Difference[]
}

export type Difference = {
  readonly revision: number
  /** The key that the space has changed at this revision. Left out if the space has no such change. */
  readonly key?: Uint8Array
}

/** The largest number of differences that are reported. */
const MAX_DIFFERENCES = 100

export async function audit(client: Client, journal: Journal): Promise<Audit> {
  // Capture the revision first: the notary may sign more during the audit.
  const { revision: to, note } = journal
  const { header } = await client.range({ prefix: '', countOnly: true })
  // A space that was rolled back lacks the later revisions, and a watch would wait for them.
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
  /** Advances to this revision, reporting signed changes that the space lacks. */
  const skipTo = async (revision: number): Promise<void> => {
    for (; next.done !== true && next.value.revision < revision; next = await signed.next())
      differ({ revision: next.value.revision })
  }
  // Revision 1 is that of an empty space, and a watch would wait for its changes.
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

/** Yields the changes of the space from one revision up to another. */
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
