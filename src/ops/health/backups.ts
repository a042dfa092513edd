/** Finds out from the servers' metrics whether a cluster that was backed up no longer is. */
import type { Scrape } from './figures.ts'
import { single } from './figures.ts'
import type { Finding } from './findings.ts'

const LAST = 'skein_backup_last_success_timestamp_seconds'
const DAY_S = 86_400
/** Most backups are made each night. One that fails once is made up for in the next night. */
const OLD_DAYS = 2

/** A cluster that was never backed up may need no backups, so nothing is said of it. `name` is that of the command. */
export function examineBackups(
  scrapes: readonly (Scrape | undefined)[],
  name: string,
  nowMs: number,
): readonly Finding[] {
  // A server that has been cut off from the others knows an older one.
  const lastS = Math.max(0, ...scrapes.map((figures) => single(figures, LAST) ?? 0))
  const days = (nowMs / 1000 - lastS) / DAY_S
  if (lastS === 0 || days <= OLD_DAYS) return []
  return [
    {
      code: 'backup-old',
      severity: 'warning',
      what: `The last backup of everything is ${Math.floor(days)} days old.`,
      evidence: [`${LAST} ${lastS}`],
      fix: `See why the command that made it no longer does, or run it now: ${name} backup TARGET --all-spaces --files`,
    },
  ]
}
