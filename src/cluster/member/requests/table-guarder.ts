/** The leader gives each declared table its guard, which those of an upgrade, a restore or an older client lack. */
import { LEVELS, ok } from '../../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task } from '../../../platform/tasks/index.ts'
import { INDEX_COMMAND } from '../../../protocol/wire/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'

const POLL_MS = 250
/** An upgrade may stay unfinished for weeks. */
const LEVEL_POLL_MS = 5_000
const BACKOFF = { firstMs: 100, longestMs: 2_000 } as const

export type TableGuarder = {
  /** Call after each leader change. */
  onLeader(): void
  close(): void
}

export function startTableGuarder({ world, settings, tasks, levels }: MemberState, replica: Replica): TableGuarder {
  /** It exists only while there is work. */
  let task: Task | undefined

  const nextMissing = (): ReturnType<Replica['store']['tableGuards']['nextMissing']> => {
    if (replica.status().role !== 'leader') return undefined
    return replica.ifWhole() === undefined ? 'unknown' : replica.store.tableGuards.nextMissing()
  }

  const stop = (): void => {
    task?.end()
    task = undefined
  }

  const step = (ended: StepDone): void => {
    const guard = nextMissing()
    if (guard === undefined) return stop()
    if (levels.current < LEVELS.guardedTables) return ended(ok(), LEVEL_POLL_MS)
    if (guard === 'unknown' || replica.refusalOfClients() !== undefined) return ended(ok(), POLL_MS)
    const bytes = INDEX_COMMAND.encode({ type: 'guard', guard, isOfLeader: true })
    const deadlineMs = world.clock.monotonicMs() + settings.requestTimeoutMs
    return replica.propose({ kind: 'index', bytes, session: undefined, deadlineMs }, (result) =>
      ended(result, result.ok ? 0 : undefined),
    )
  }

  const start = (): void => {
    if (task !== undefined || !replica.store.tableGuards.mayLackAny() || replica.status().role !== 'leader') return
    task = tasks.begin({ name: 'guard-tables', everyMs: UNTIL_WOKEN, firstDelayMs: 0, backoff: BACKOFF, step })
  }

  const stopListening = replica.onIndexWork(start)
  start()
  return {
    onLeader: start,
    close() {
      stopListening()
      stop()
    },
  }
}
