/** Checks the health of continuous backup in the servers' metrics. */
import type { Finding } from './findings.ts'
import { formatDuration } from './format.ts'
import { singleSample, type Scrape } from './prometheus.ts'

const LAG = 'skein_archive_lag_seconds'
const INTERVAL = 'skein_archive_interval_seconds'
const STOPPED = 'skein_archive_stopped'
/** Beyond the interval, as for the server's own warning. */
const BEHIND_S = 30

export type ArchiveHealth = {
  /** The age of the oldest write that any server has yet to archive. */
  readonly lagMs: number
  readonly isBehind: boolean
  readonly isStopped: boolean
}

/** Undefined if no server has continuous backup. */
export function archiveHealthIn(scrapes: readonly (Scrape | undefined)[]): ArchiveHealth | undefined {
  const lags = scrapes.flatMap((metrics) => singleSample(metrics, LAG) ?? [])
  if (lags.length === 0) return undefined
  const isStopped = scrapes.some((metrics) => singleSample(metrics, STOPPED) === 1)
  const isBehind = scrapes.some(
    (metrics) => (singleSample(metrics, LAG) ?? 0) > BEHIND_S + (singleSample(metrics, INTERVAL) ?? 0),
  )
  return { lagMs: lags.reduce((most, lag) => Math.max(most, lag)) * 1_000, isBehind, isStopped }
}

export const isArchiveHealthy = (health: ArchiveHealth | undefined): boolean =>
  health !== undefined && !health.isStopped && !health.isBehind

export function describeArchive({ lagMs, isStopped }: ArchiveHealth): string {
  if (isStopped) return 'stopped'
  return lagMs === 0 ? 'has every write' : `lacks the last ${formatDuration(Math.ceil(lagMs))}`
}

/** `scrapes` are in the order of `names`. */
export function examineArchives(
  names: readonly string[],
  scrapes: readonly (Scrape | undefined)[],
): readonly Finding[] {
  const isExpected = archiveHealthIn(scrapes) !== undefined
  return scrapes.flatMap((metrics, at): readonly Finding[] => {
    const health = archiveHealthIn([metrics])
    if (!isExpected || metrics === undefined || isArchiveHealthy(health)) return []
    const name = names[at] ?? 'A server'
    if (health === undefined)
      return [
        {
          code: 'archive-partial',
          severity: 'warning',
          what: `${name} has no continuous backup, unlike other servers. A restore lacks what only it has.`,
          evidence: [`${name} has no ${LAG}`],
          fix: 'Give every server the same `backup`, or --backup-to.',
        },
      ]
    const [code, what] = health.isStopped
      ? ['archive-stopped', `${name} is no longer backed up.`]
      : ['archive-behind', `The archive of ${name} ${describeArchive(health)} of writes.`]
    return [
      {
        code,
        severity: 'warning',
        what,
        evidence: [`${LAG} ${health.lagMs / 1_000}`, `${STOPPED} ${Number(health.isStopped)}`],
        fix: `The log of ${name} has the reason, as ${health.isStopped ? 'backup-stopped' : 'backup-behind'}. Check the target and its credentials, and that no other server uses it.`,
      },
    ]
  })
}
