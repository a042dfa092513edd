/** Pair coverage: which workloads and operators have run at the same time. */
import type { Interval } from '../../checkers/index.ts'
import type { PairCoverage } from '../../visualization/campaign.ts'
import { OPERATORS } from './operators.ts'
import { WORKLOADS } from './workloads.ts'

/** When a workload was making calls, or an operator running a command that took effect. */
export type Activity = { readonly name: string; readonly spans: readonly Interval[] }

const pairName = (workload: string, operator: string): string => `${workload}+${operator}`

/** The pairs that overlapped in one run, each as `workload+operator`. */
export function overlapsOf(workloads: readonly Activity[], operators: readonly Activity[]): readonly string[] {
  const overlap = (one: Activity, other: Activity): boolean =>
    one.spans.some((a) => other.spans.some((b) => a.fromMs <= b.toMs && b.fromMs <= a.toMs))
  return workloads.flatMap((workload) =>
    operators.filter((operator) => overlap(workload, operator)).map(({ name }) => pairName(workload.name, name)),
  )
}

/** Counts every pair over the overlaps of many runs. Empty if no run was of `mixed`. */
export function pairCoverageOf(runs: readonly { readonly overlaps?: readonly string[] }[]): readonly PairCoverage[] {
  if (runs.every(({ overlaps }) => overlaps === undefined)) return []
  const counts = new Map<string, number>()
  for (const { overlaps = [] } of runs) for (const pair of overlaps) counts.set(pair, (counts.get(pair) ?? 0) + 1)
  const pairs: PairCoverage[] = []
  for (const { name: workload } of WORKLOADS)
    for (const { name: operator, cannotOverlap } of OPERATORS) {
      const impossible = cannotOverlap?.[workload]
      const runs = counts.get(pairName(workload, operator)) ?? 0
      pairs.push({ workload, operator, runs, ...(impossible !== undefined && { impossible }) })
    }
  return pairs
}
