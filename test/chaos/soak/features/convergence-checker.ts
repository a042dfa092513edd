/**
 * The model of devices and sites. Writers add unique elements to one set, which is emptied after each window, and
 * increment the window's counter.
 */
import type { AvailableSpace } from '../../../../src/client/index.ts'

export const SHARED_SET = 'shared/set'
export const counterOf = (scope: string): string => `shared/${scope}`

export type Ledger = {
  /** For each writer, the acknowledged elements of this window, in order. */
  readonly added: readonly string[][]
  /** The elements of any window whose outcome is unknown. */
  readonly inDoubt: Set<string>
  readonly increments: { acknowledged: number; inDoubt: number }
}

export type Observed = { readonly by: string; readonly elements: readonly string[]; readonly sum: number }

export const createLedger = (writers: number, inDoubt: Set<string> = new Set()): Ledger => ({
  added: Array.from({ length: writers }, () => []),
  inDoubt,
  increments: { acknowledged: 0, inDoubt: 0 },
})

/** Reads what all replicas of a space have together. */
export async function observeSpace(by: string, space: AvailableSpace, counter: string): Promise<Observed> {
  const fresh = { atMostStaleMs: 0 }
  return { by, elements: await space.set(SHARED_SET).values(fresh), sum: await space.counter(counter).get(fresh) }
}

/** Holds at any time: a replica that has a write also has that writer's earlier ones. */
export function checkCausal(written: readonly string[], elements: readonly string[]): readonly string[] {
  const newest = written.findLastIndex((element) => elements.includes(element))
  const missing = written.slice(0, newest + 1).find((element) => !elements.includes(element))
  return missing === undefined ? [] : [`causal: ${written[newest]} is visible without ${missing}`]
}

/** Holds once the writes have spread: every observer has each of them once, and nothing else. */
export function checkConverged({ added, inDoubt, increments }: Ledger, all: readonly Observed[]): readonly string[] {
  const acknowledged = added.flat()
  const problems: string[] = []
  for (const { by, elements, sum } of all) {
    const lost = acknowledged.find((element) => !elements.includes(element))
    if (lost !== undefined) problems.push(`lost: ${by} lacks ${lost}`)
    const deleted = elements.find((element) => !acknowledged.includes(element) && !inDoubt.has(element))
    if (deleted !== undefined) problems.push(`resurrected: ${by} has ${deleted}`)
    if (sum < increments.acknowledged || sum > increments.acknowledged + increments.inDoubt)
      problems.push(`sum: ${by} counts ${sum} of ${increments.acknowledged} increments, ${increments.inDoubt} in doubt`)
  }
  const states = new Set(all.map(({ elements, sum }) => `${sum} ${elements.toSorted().join()}`))
  if (problems.length === 0 && states.size > 1) problems.push(`diverged: ${all.map(({ by }) => by).join(', ')} differ`)
  return problems
}
