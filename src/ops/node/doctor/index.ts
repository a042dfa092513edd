/**
 * The probes of `skein doctor`: metrics, logs and disks. Start with `scrape.ts`.
 *
 * Guarantees: (1) probes are read-only. Never: prints.
 */
export { examineFileSystem, examineSpace } from './disk-checks.ts'
export { examineLog, isSupersededByMetrics } from './log-checks.ts'
export { isDirectory, readLogs } from './read-logs.ts'
export type { ServerLog } from './read-logs.ts'
export { scrape } from './scrape.ts'
