/**
 * Commits the ends of logs by decree, for a rescue backup. That breaks Raft's guarantees, so it is only for copies of
 * data directories, which never reach a peer.
 */
import { err, failure, ok, type Done, type Term } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { openLog, type LogWrite, type RecoveredGroup } from '../../../storage/wal/index.ts'
import { LIMITS } from '../limits.ts'

/** The logs in one directory. */
export type StoredLogs = readonly RecoveredGroup[]

const termAt = ({ base, termRuns }: RecoveredGroup, index: number): Term =>
  termRuns.findLast(({ firstIndex }) => firstIndex <= index)?.term ?? base.term

const lastTermOf = (log: RecoveredGroup): Term => termAt(log, log.lastIndex)

/**
 * The writes that make one directory apply its whole logs. In each group the most up-to-date log wins, as in an election
 * (Raft, section 5.4.1). Another is replayed only if it is a prefix of that one: a later leader has overwritten the rest.
 */
export function planReplay(own: StoredLogs, all: readonly StoredLogs[]): readonly LogWrite[] {
  return own.flatMap((log) => {
    const { group, hardState, lastIndex } = log
    const rivals = all.flatMap((logs) => logs.filter((other) => other.group === group))
    const [newest = log] = rivals.toSorted((a, b) => lastTermOf(b) - lastTermOf(a) || b.lastIndex - a.lastIndex)
    const isInNewest = lastIndex >= newest.base.index && lastIndex <= newest.lastIndex
    const isPrefix = isInNewest && termAt(newest, lastIndex) === lastTermOf(log)
    return isPrefix && hardState.commit < lastIndex ? [{ group, hardState: { ...hardState, commit: lastIndex } }] : []
  })
}

/** Opens the WAL of a copy, appends `writes`, and calls back with the logs as they were before. */
export function amendLogs(world: World, directory: string, writes: readonly LogWrite[], done: Done<StoredLogs>): void {
  const { segmentBytes, markerDelayMs, fullRetryMs } = LIMITS
  let isDone = false
  const finish: Done<StoredLogs> = (result) => {
    if (!isDone) done(result)
    isDone = true
  }
  // The WAL would wait for room.
  const onFull = (): void => finish(err(failure('disk-full', `the disk of ${directory} is full`)))
  openLog(world, { directory: `${directory}/log`, segmentBytes, markerDelayMs, fullRetryMs, onFull }, (opened) => {
    if (!opened.ok) return finish(opened)
    const log = opened.value
    const close = (): void => log.close(() => finish(ok(log.recovered)))
    return writes.length === 0 ? close() : log.append(writes, close)
  })
}
