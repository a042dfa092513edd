/** Reports shards whose keys stay locked by a transaction across shards. */
import { seconds, type Finding } from './findings.ts'
import type { Scrape } from './prometheus.ts'

const METRIC = 'skein_space_oldest_intent_seconds'
/** Well above the time after which a primary shard aborts. */
const OLD_S = 30

export function examineIntents(scrapes: readonly (Scrape | undefined)[]): readonly Finding[] {
  const samples = scrapes.flatMap((scrape) => scrape?.get(METRIC) ?? []).filter(({ value }) => value >= OLD_S)
  const byShard = new Map(samples.map((sample) => [sample.labels['space'], sample]))
  return Array.from(byShard.values(), ({ labels: { space, primary }, value }) => ({
    code: 'intent-old',
    severity: 'error',
    what: `A transaction across shards has locked keys of ${space} for ${seconds(value * 1_000)}.`,
    evidence: [`${METRIC}{space="${space}",primary="${primary}"} ${Math.round(value)}`],
    fix: `Only the shard ${primary} can decide it: bring back a quorum of its servers. If they are lost, restore the space from a backup.`,
  }))
}
