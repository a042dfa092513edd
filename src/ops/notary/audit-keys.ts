/**
 * Compares a space's live keys with the signed leaves. The audited party decides what is compacted, but compaction
 * keeps each key's value and revision: they must be those of the key's last signed change.
 */
import { latin1 } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { hashOfChange } from '../proof/index.ts'
import { keyIdOf } from './key-index.ts'
import type { Journal } from './tree-store.ts'

/** Bounds memory: a larger space is compared in several passes, each over a share of the key ids. */
const KEYS_PER_PASS = 500_000

export type KeyAudit = {
  /** The number of live keys that equal their leaves. */
  equalKeys: number
  /** The number of live keys that were last written before the tree's first revision, and so have no leaf. */
  olderKeys: number
  /** The number of leaves without a key record. A key that was removed or reverted among them goes unnoticed. */
  unindexed: number
}

export type KeyAuditOptions = {
  /** The last signed revision. */
  readonly to: number
  /** The revision to read, and the keys that have changed between `to` and it. */
  readonly revision: number
  readonly changedSince: readonly Uint8Array[]
  readonly keyCount: number
  readonly signal: AbortSignal
  /** Reports a key that differs or, without a key, a signed put whose key is gone. */
  readonly differ: (difference: { readonly revision: number; readonly key?: Uint8Array }) => void
}

type LiveKey = { readonly key: Uint8Array; readonly revision: number; verdict: 'equal' | 'older' | 'different' }

export async function auditKeys(client: Client, journal: Journal, options: KeyAuditOptions): Promise<KeyAudit> {
  const total: KeyAudit = { equalKeys: 0, olderKeys: 0, unindexed: 0 }
  const exempt = new Set(options.changedSince.map(keyIdOf))
  const passes = Math.max(1, Math.ceil(options.keyCount / KEYS_PER_PASS))
  for (let pass = 0; pass < passes; pass++) {
    const isInPass = (keyId: string): boolean => keyId.charCodeAt(0) % passes === pass && !exempt.has(keyId)
    const { equalKeys, olderKeys, unindexed } = await comparePass(client, journal, options, isInPass)
    total.equalKeys += equalKeys
    total.olderKeys += olderKeys
    total.unindexed = unindexed
  }
  return total
}

async function comparePass(
  client: Client,
  journal: Journal,
  { to, revision, signal, differ }: KeyAuditOptions,
  isInPass: (keyId: string) => boolean,
): Promise<KeyAudit> {
  const { first } = journal.note
  const byKeyId = new Map<string, LiveKey>()
  const byLeafHash = new Map<string, LiveKey>()
  for await (const { key, value, modRevision } of client.scan({ prefix: '', revision, signal })) {
    const keyId = keyIdOf(key)
    if (!isInPass(keyId)) continue
    // Copy the key, which would keep its whole page in memory.
    const live: LiveKey = {
      key: Uint8Array.from(key),
      revision: modRevision,
      verdict: modRevision < first ? 'older' : 'different',
    }
    byKeyId.set(keyId, live)
    byLeafHash.set(latin1(hashOfChange({ key, value, revision: modRevision })), live)
  }

  const counts: KeyAudit = { equalKeys: 0, olderKeys: 0, unindexed: 0 }
  /** The revision of the last put of each key that the space lacks, unless a deletion followed. */
  const missing = new Map<string, number>()
  for await (const { hash, record, revision: signedRevision } of journal.between(first, to)) {
    const equal = byLeafHash.get(latin1(hash))
    if (record === undefined) counts.unindexed++
    if (equal !== undefined) equal.verdict = 'equal'
    // This leaf may have deleted any key.
    else if (record === undefined) missing.clear()
    else if (isInPass(record.keyId)) {
      const live = byKeyId.get(record.keyId)
      if (live !== undefined) live.verdict = 'different'
      else if (record.isDelete) missing.delete(record.keyId)
      else missing.set(record.keyId, signedRevision)
    }
  }

  for (const { verdict, ...live } of byKeyId.values()) {
    if (verdict === 'equal') counts.equalKeys++
    else if (verdict === 'older') counts.olderKeys++
    else differ(live)
  }
  for (const signedRevision of missing.values()) differ({ revision: signedRevision })
  return counts
}
