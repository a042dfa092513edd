/**
 * The group's uptime and timers (platform/tasks/stored-uptime.ts) as replicated state. They are the replica's metadata,
 * so they raise no revision, need no quota, and are not restored from a backup.
 */
import { EMPTY, invariant, readU53, utf8, type SpaceId } from '../../../platform/base/index.ts'
import type { TimerChange, UptimeCheckpoint, UptimeLog } from '../../../platform/tasks/index.ts'
import type { Clock } from '../../../platform/world/index.ts'
import { TIMER_RECORD } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { recordEnd, recordKey, u64 } from '../metadata-records.ts'

export interface UptimeRecords extends Pick<UptimeLog, 'read'> {
  /** Must be called inside the engine's `applyBatch`. */
  apply(checkpoint: UptimeCheckpoint, writer: EngineWriter): void
}

export function openUptimeRecords(engine: EngineReader, space: SpaceId, clock: Clock): UptimeRecords {
  const uptimeKey = recordKey(space, 'uptime', EMPTY)
  const stored = engine.get(uptimeKey)
  let uptimeMs = stored === undefined ? 0 : readU53(stored, 0)
  let knownSinceMs = clock.monotonicMs()
  return {
    apply(checkpoint, writer) {
      // A proposal that timed out may follow its own retry.
      if (checkpoint.uptimeMs < uptimeMs) return
      uptimeMs = checkpoint.uptimeMs
      knownSinceMs = clock.monotonicMs()
      writer.put(uptimeKey, u64(BigInt(uptimeMs)))
      for (const change of checkpoint.changes) {
        const key = recordKey(space, 'timer', utf8(`${change.task}/${change.key}`))
        if (change.timer === undefined) writer.remove(key)
        else writer.put(key, TIMER_RECORD.encode(change))
      }
    },
    read() {
      const changes: TimerChange[] = []
      const cursor = engine.scan(recordKey(space, 'timer', EMPTY), recordEnd(space, 'timer'))
      while (cursor.next()) {
        const record = TIMER_RECORD.decode(cursor.value)
        invariant(record.ok, 'timer-record', () => (record.ok ? '' : record.error.message))
        changes.push(record.value)
      }
      cursor.close()
      return { uptimeMs, changes, knownForMs: clock.monotonicMs() - knownSinceMs }
    },
  }
}
