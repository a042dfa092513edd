/** Audits a space's uncompacted history and its live keys against the changes that the notary has signed. */
import { equalBytes, refuse, SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { auditKeys, type KeyAudit } from './audit-keys.ts'
import { oldestRevision } from './revisions.ts'
import type { Journal } from './tree-store.ts'
import { leafOf, type Leaf, type ObservedLeaf } from './leaves.ts'

export type Audit = Readonly<KeyAudit> & {
  /** The first and the last revision that were compared. Compacted changes cannot be compared any more. */
  readonly from: number
  readonly to: number
  /** The number of changes in the space's history that match those signed in the notary's log. */
  readonly equal: number
  /** The number of the space's revisions after the last signed one. */
  readonly unsigned: number
  /** Whether changes were compacted before they were signed. Nothing can be compared then. */
  readonly hasGap: boolean
  /** The first mismatches between the space and the notary's log, in order of revision. */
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

const NO_KEYS: KeyAudit = { equalKeys: 0, olderKeys: 0, unindexed: 0 }

type Scope = Pick<Audit, 'from' | 'to'> & {
  /** The space's revision. */
  readonly current: number
  readonly signal: AbortSignal
  readonly differ: (difference: Difference) => void
}

/** Rejects if the cluster is unreachable, or the connection breaks. */
export async function audit(
  client: Client,
  journal: Journal,
  signal: AbortSignal = new AbortController().signal,
): Promise<Audit> {
  // Capture the last signed revision first: the notary may sign more changes during the audit.
  const { revision: to, note } = journal
  const firstUnsigned = Math.max(to + 1, note.first)
  for (let from = note.first; ;) {
    const { header, count: keyCount } = await client.range({ prefix: '', countOnly: true }, { signal })
    const current = header?.revision ?? 0
    // Revision 1 is that of an empty space.
    const unsigned = Math.max(0, current - Math.max(1, firstUnsigned - 1))
    const differences: Difference[] = []
    const result = { from, to, unsigned, hasGap: from > firstUnsigned, equal: 0, ...NO_KEYS, differences }
    if (result.hasGap || to === 0) return result
    const differ = (difference: Difference): void => {
      if (differences.length < MAX_DIFFERENCES) differences.push(difference)
    }
    try {
      const equal = await compareHistory(client, journal, { from, to, current, signal, differ })
      if (differences.length > 0) return { ...result, equal }
      // A compaction at the first unsigned revision loses no change, but the keys can only be read after that one.
      const revision = Math.max(from, to)
      const changedSince: Uint8Array[] = []
      if (revision > to) for await (const { key } of changes(client, revision, revision, signal)) changedSince.push(key)
      const keys = await auditKeys(client, journal, { to, revision, changedSince, keyCount, signal, differ })
      return { ...result, equal, ...keys, differences: differences.toSorted((a, b) => a.revision - b.revision) }
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'compacted') throw error
      // Only a watch's error names the revision, and a scan's does not.
      const oldest = Number(error.details['compactRevision'] ?? (await oldestRevision(client)))
      if (oldest <= from) refuse('stale', 'the space was compacted during the audit', 'Run the audit again.')
      from = oldest
    }
  }
}

/** Resolves with the number of equal changes. */
async function compareHistory(
  client: Client,
  journal: Journal,
  { from, to, current, signal, differ }: Scope,
): Promise<number> {
  // Compare only up to the space's current revision: if it was rolled back, a watch would wait forever for the later
  // ones.
  const reached = Math.min(to, current)
  let equal = 0
  const signed = journal.between(from, to)
  let next = await signed.next()
  /** Skips the signed changes before `revision`, and reports each as missing from the space's history. */
  const skipTo = async (revision: number): Promise<void> => {
    for (; next.done !== true && next.value.revision < revision; next = await signed.next())
      differ({ revision: next.value.revision })
  }
  // Skip the comparison for a space at revision 1: it is empty, so a watch would wait forever for its first change.
  if (from <= reached && reached > 1)
    for await (const observed of changes(client, from, reached, signal)) {
      await skipTo(observed.revision)
      const leaf: Leaf | undefined = next.done === true ? undefined : next.value
      const isSame = leaf?.revision === observed.revision && equalBytes(leaf.hash, observed.hash)
      if (isSame) equal++
      else differ({ revision: observed.revision, key: observed.key })
      if (leaf?.revision === observed.revision) next = await signed.next()
    }
  await skipTo(to + 1)
  return equal
}

/** Yields the space's changes from revision `from` to `to` inclusive, as Merkle leaves. */
async function* changes(client: Client, from: number, to: number, signal: AbortSignal): AsyncGenerator<ObservedLeaf> {
  const watched = client.watch({ prefix: '', startRevision: from, signal })
  watched.disableFailover()
  try {
    for await (const batch of watched) {
      for (const event of batch.events) {
        if (event.kv.modRevision > to) return
        yield leafOf(event)
      }
      if (batch.revision >= to) return
    }
    refuse('cancelled', 'the client was closed during the audit')
  } finally {
    watched.close()
  }
}
