/** Checks monotonic reads: a client never sees an older state than it has seen before, on any server. */
import type { Operation } from '../history.ts'
import type { Evidence } from './evidence.ts'

/** Returns the violations of monotonic reads. Each client's operations must be sequential. */
export function checkMonotonicReads(operations: readonly Operation[]): readonly Evidence<Operation>[] {
  const found: Evidence<Operation>[] = []
  const newest = new Map<string, Seen>()
  const versions = new Map<string, Seen>()
  for (const operation of operations.toSorted((a, b) => a.invoked - b.invoked)) {
    const { client, key, call, outcome } = operation
    if (outcome.type !== 'answered') continue
    const { revision, modRevision } = outcome.answer
    const before = see(newest, client, { revision, by: operation })
    if (before !== undefined)
      found.push({
        problem: `monotonic: ${client} saw revision ${before.revision}, and then ${revision} with ${key}`,
        witness: [before.by, operation],
      })
    if (call.type !== 'get' || modRevision === undefined) continue
    const version = see(versions, `${client}\n${key}`, { revision: modRevision, by: operation })
    if (version !== undefined)
      found.push({
        problem: `monotonic: ${client} read ${key} of revision ${version.revision}, and then that of ${modRevision}`,
        witness: [version.by, operation],
      })
  }
  return found
}

type Seen = { readonly revision: number; readonly by: Operation }

/** Records a revision that a client saw. Returns the earlier observation if its revision was higher. */
function see(newest: Map<string, Seen>, where: string, now: Seen): Seen | undefined {
  const before = newest.get(where)
  if (before !== undefined && now.revision < before.revision) return before
  newest.set(where, now)
  return undefined
}
