/** Warns about stale or missing backups, based on the servers' metrics. */
import { archiveHealthIn, isArchiveHealthy } from './archive.ts'
import type { Commands } from './commands.ts'
import { singleSample, type Scrape } from './prometheus.ts'
import type { Finding } from './findings.ts'

const LAST = 'skein_backup_last_success_timestamp_seconds'
const EXPECTED = 'skein_backup_expected'
const DAY_S = 86_400
/** Warn if the last backup is older than this many days. Two, to tolerate one failed nightly backup. */
const OLD_DAYS = 2

/**
 * The Unix time of the last complete backup, or 0. It is the latest that any server reports, because a partitioned
 * server may not know of the newest backup.
 */
export const lastBackupSeconds = (scrapes: readonly (Scrape | undefined)[]): number =>
  Math.max(0, ...scrapes.map((metrics) => singleSample(metrics, LAST) ?? 0))

/** Warns if the last successful backup is too old. A cluster may need none, unless a server expects backups. */
export function examineBackups(
  scrapes: readonly (Scrape | undefined)[],
  line: Commands['line'],
  nowMs: number,
): readonly Finding[] {
  if (isArchiveHealthy(archiveHealthIn(scrapes))) return []
  const lastS = lastBackupSeconds(scrapes)
  const days = (nowMs / 1000 - lastS) / DAY_S
  const fix = `Check the backup job, or run it now: ${line('backup create TARGET')}`
  if (lastS === 0 && scrapes.some((metrics) => singleSample(metrics, EXPECTED) === 1)) {
    const evidence = [`${EXPECTED} 1, but no server has ${LAST}`]
    return [
      { code: 'backup-missing', severity: 'warning', what: 'No server knows of a successful backup.', evidence, fix },
    ]
  }
  if (lastS === 0 || days <= OLD_DAYS) return []
  return [
    {
      code: 'backup-old',
      severity: 'warning',
      what: `The last full backup is ${Math.floor(days)} days old.`,
      evidence: [`${LAST} ${lastS}`],
      fix,
    },
  ]
}
