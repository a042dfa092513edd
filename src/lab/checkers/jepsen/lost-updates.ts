/**
 * Finds lost updates: two committed transactions read the same version of a key and both wrote it. Needs no version
 * order.
 */
import type { Anomaly } from './anomalies.ts'
import { type Key, accessesOf, type Transaction, type Version } from './transactions.ts'

export function* lostUpdates(committed: Iterable<Transaction>): Generator<Anomaly, void> {
  /** The last transaction that read each version and then wrote its key. A `Key` represents the initial state. */
  const updates = new Map<Version | Key, Transaction>()
  for (const transaction of committed) {
    for (const [key, { seen, written }] of accessesOf(transaction)) {
      if (seen === undefined || written === undefined) continue
      const version = seen.at(-1)
      const other = updates.get(version ?? key)
      updates.set(version ?? key, transaction)
      if (other === undefined) continue
      yield {
        name: 'lost-update',
        explanation: `lines ${other.line} and ${transaction.line} both read ${key.name} with ${version?.value ?? 'nothing'}, and both wrote it`,
        lines: [other.line, transaction.line],
      }
    }
  }
}
