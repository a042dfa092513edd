/**
 * Retries the steps that a unique index has rejected, once all others are applied. A step waits for the one that takes its
 * value from another record. Steps that wait for each other, as after a swap, go into one transaction.
 * Source: Gabow's path-based search for strongly connected components, in which each rejection shows an edge.
 */
import { text, type SkeinError } from '../../platform/base/index.ts'
import type { Write } from './step.ts'

export async function retryBlocked(
  steps: readonly Write[],
  /** Resolves with the error if the servers reject the transaction. */
  send: (steps: readonly Write[]) => Promise<SkeinError | undefined>,
  reject: (steps: readonly Write[], error: SkeinError) => void,
): Promise<void> {
  const byKey = new Map<unknown, Write>(steps.flatMap((step) => step.changes.map(({ key }) => [text(key), step])))
  const pending = new Set(steps)
  for (const first of pending) {
    /** Each group waits for the next. */
    const path: Write[][] = [[first]]
    for (let group = path.pop(); group !== undefined; group = path.pop()) {
      const error = await send(group)
      const [step, holder] = [byKey.get(error?.details['key']), byKey.get(error?.details['otherKey'])]
      if (holder !== undefined && pending.has(holder) && !group.includes(holder)) {
        const cycleAt = path.findIndex((waiting) => waiting.includes(holder))
        if (cycleAt < 0) path.push(group, [holder])
        else path.push([...path.splice(cycleAt).flat(), ...group])
        continue
      }
      const settled = step !== undefined && group.includes(step) ? [step] : group
      if (error !== undefined) reject(settled, error)
      for (const one of settled) pending.delete(one)
      const rest = group.filter((one) => pending.has(one))
      if (rest.length > 0) path.push(rest)
    }
  }
}
