/**
 * The leader builds, upgrades and converts indexes, and removes the entries of dropped ones, one bounded log command at a time. The progress is
 * replicated state, so the next leader resumes.
 */
import { LEVELS, ok } from '../../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task } from '../../../platform/tasks/index.ts'
import { INDEX_COMMAND, type IndexCommand, type StoredIndex } from '../../../protocol/wire/index.ts'
import { needsConversion, needsSteps, needsUpgrade, type Replica } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'

const POLL_MS = 250
/** An upgrade may stay unfinished for weeks. */
const LEVEL_POLL_MS = 1_000
const BACKOFF = { firstMs: 100, longestMs: 2_000 } as const

export type IndexBuilder = {
  /** Call after each leader change. */
  onLeader(): void
  close(): void
}

export function startIndexBuilder(
  { world: { clock }, settings, tasks, levels }: MemberState,
  replica: Replica,
  checkRoom: (done: (hasRoom: boolean) => void) => void,
): IndexBuilder {
  /** It exists only while there is work. */
  let task: Task | undefined
  let stepCount = 0

  const unfinished = (): readonly StoredIndex[] => {
    const indexes = replica.store
      .indexes()
      .filter((index) => needsSteps(index) || needsUpgrade(index) || needsConversion(index))
    return indexes.length > 0 && replica.status().role === 'leader' ? indexes : []
  }

  const stop = (): void => {
    task?.end()
    task = undefined
  }

  const step = (ended: StepDone): void => {
    const indexes = unfinished()
    if (indexes.length === 0) return stop()
    if (replica.refusalOfClients() !== undefined) return ended(ok(), POLL_MS)
    const propose = (command: IndexCommand): void => {
      const bytes = INDEX_COMMAND.encode(command)
      const deadlineMs = clock.monotonicMs() + settings.requestTimeoutMs
      replica.propose({ kind: 'index', bytes, session: undefined, deadlineMs }, (result) => ended(result, 0))
    }
    // Before any step, so that no odd record fails a new index.
    const outdated = indexes.find(needsUpgrade)
    if (outdated !== undefined) return propose({ type: 'upgrade', definition: outdated.definition })
    const unbuilt = indexes.filter(needsSteps)
    const hasSegments = levels.current >= LEVELS.indexSegments
    // One at a time, because an index takes the room of both its structures meanwhile.
    const converted = hasSegments ? indexes.find((index) => !needsSteps(index)) : undefined
    if (unbuilt.length === 0 && converted === undefined) return ended(ok(), LEVEL_POLL_MS)
    return checkRoom((hasRoom) => {
      const due = converted !== undefined && hasRoom ? [...unbuilt, converted] : unbuilt
      // Round-robin, so that a small index does not wait for a large one.
      const definition = due[stepCount++ % due.length]?.definition
      if (definition === undefined) return ended(ok(), LEVEL_POLL_MS)
      if (hasSegments) return propose({ type: 'convert', definition, hasRoom })
      const seeks = levels.current >= LEVELS.guardedTables && ({ seeks: true } as const)
      return propose({ type: 'step', definition, hasRoom, ...seeks })
    })
  }

  const start = (): void => {
    if (task !== undefined) task.wake()
    else if (unfinished().length > 0)
      task = tasks.begin({ name: 'build-indexes', everyMs: UNTIL_WOKEN, firstDelayMs: 0, backoff: BACKOFF, step })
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
