/**
 * Invariant: a server reports data corruption only if its disk really failed or lost data. A false alarm would make
 * operators replace a healthy server.
 */
import type { World } from '../../platform/world/index.ts'
import type { SimDisk } from '../sim/disk.ts'

/** Log events that mean a server cannot read its stored data. */
const ALARMS: ReadonlySet<string> = new Set(['log-read-failed', 'log-not-cleaned'])

/** Wraps a server's World to report false corruption alarms. */
export function withAlarms(
  name: string,
  world: World,
  disk: Pick<SimDisk, 'hasFailed' | 'losses'>,
  report: (problem: string) => void,
): World {
  const { diagnostics } = world
  return {
    ...world,
    diagnostics: {
      enabled: (level) => diagnostics.enabled(level),
      log(level, event, fields) {
        if (ALARMS.has(event) && !disk.hasFailed && disk.losses === 0)
          report(`alarms: ${name} reports ${event} although its disk is intact: ${String(fields?.['message'])}`)
        diagnostics.log(level, event, fields)
      },
    },
  }
}
