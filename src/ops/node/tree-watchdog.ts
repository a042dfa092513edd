/**
 * A process that terminates a tree if its parent dies, even by SIGKILL, or is paused until its lease expires. Its
 * arguments are the tree's marker and the grace period. Standard input has one report a line, and closes with the parent.
 */
import { createInterface } from 'node:readline'
import { systemMs, terminateTree, type WatchdogReport } from './process-tree.ts'

const CHECK_MS = 100

// A service manager signals all processes of a unit, and may kill the parent later.
process.on('SIGTERM', () => undefined)
// The reader of standard error may have died with the parent.
process.stderr.on('error', () => undefined)

const [marker = '', graceMs] = process.argv.slice(2)
const { root } = await new Promise<WatchdogReport>((resolve) => {
  let report: WatchdogReport = {}
  const lines = createInterface({ input: process.stdin })
  lines.on('line', (line) => (report = JSON.parse(line) as WatchdogReport))
  lines.on('close', () => resolve(report))
  // Two checks must agree: a newer report may be unread, and a running parent ends the tree itself.
  let wasExpired = false
  setInterval(() => {
    const isExpired = report.expiresMs !== undefined && systemMs() >= report.expiresMs
    if (isExpired && wasExpired) resolve(report)
    wasExpired = isExpired
  }, CHECK_MS).unref()
})
const deadlineMs = systemMs() + Number(graceMs)
await terminateTree(
  { marker, root },
  {
    isOverdue: () => systemMs() >= deadlineMs,
    onSurvivor: (message) => void process.stderr.write(`skein: ${message}\n`),
  },
)
