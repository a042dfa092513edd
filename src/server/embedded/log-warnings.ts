/** An embedded server has no log, so it reports the lines that need an operator as `warning` events. */
import type { ServerEvent } from '../../cluster/member/index.ts'
import { throttleWarnings } from '../../platform/base/index.ts'
import type { LogFields, LogLevel, World } from '../../platform/world/index.ts'

/** Errors for which the server emits an event itself. */
const HAS_OWN_EVENT: ReadonlySet<string> = new Set([
  'copy-lost',
  'directory-refused',
  'lost-disk',
  'peer-refused',
  'removed',
])

/** The only sign that the replicas of a deleted space may still serve. */
const UNCONFIRMED_DELETION = 'deletion-unconfirmed'

const isReported = (level: LogLevel, event: string): boolean =>
  level === 'error' ? !HAS_OWN_EVENT.has(event) : event === UNCONFIRMED_DELETION

function describe(event: string, fields: LogFields = {}): string {
  const details = Object.entries(fields).flatMap(([name, value]) => (value === undefined ? [] : `${name}: ${value}`))
  const note = details.length === 0 ? '' : ` (${details.join(', ')})`
  return `the server reports ${event}${note}. Run skein doctor on the cluster.`
}

export function withLogWarnings(world: World, onEvent: (event: ServerEvent) => void): World {
  // The listener may call the server, which logs in the middle of changing its state.
  const warn = throttleWarnings((_code, message) =>
    world.endOfTurn(() => onEvent({ type: 'warning', code: 'server-log', message })),
  )
  return {
    ...world,
    diagnostics: {
      enabled: (level) => level === 'error' || world.diagnostics.enabled(level),
      log(level, event, fields) {
        world.diagnostics.log(level, event, fields)
        if (isReported(level, event)) warn('server-log', describe(event, fields))
      },
    },
  }
}
