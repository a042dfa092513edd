/**
 * Expires stale backup pins. A pin blocks garbage collection of everything deleted after its creation
 * (`s3/backup-restore/pins.ts`). Every replica of the object metadata space takes part, so that elections and a leader's
 * restarts do not keep an abandoned pin alive.
 */
import { fromLatin1, latin1, ok, whenAll } from '../../platform/base/index.ts'
import { deleteOp, PINS, unchanged, prefixRange } from '../metadata/index.ts'
import type { StepDone, Task } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { GarbageContext } from './garbage-collector.ts'

const POLL_MS = 30_000
const TIMEOUT_MS = 15_000
/** A backup pin expires after this long without renewal. A running backup renews its pin several times a minute. */
const ABANDONED_MS = 180_000
/**
 * All backup pins are dropped if a server has less free space than this: uploads matter more than a backup, which can
 * restart.
 */
const MIN_FREE_BYTES = 1_073_741_824

export type PinExpiryContext = Omit<GarbageContext, 'world'> & {
  readonly world: Pick<World, 'clock' | 'diagnostics'>
  /** Calls back with the free space of the fullest server. */
  readonly leastRoomBytes: (done: (bytes: number) => void) => void
}

/** A backup pin's mod revision, and for how long this server has seen it unchanged. */
type SeenPin = { readonly modRevision: number; readonly idleMs: number }

export function expirePins({ world, tasks, metadata, leads, hasReplica, leastRoomBytes }: PinExpiryContext): Task {
  const { clock, diagnostics } = world
  let seen: ReadonlyMap<string, SeenPin> = new Map()
  let polledMs = 0

  const step = (stepDone: StepDone): void => {
    if (!hasReplica()) {
      seen = new Map()
      return stepDone()
    }
    const untilMs = clock.monotonicMs() + TIMEOUT_MS
    return metadata.read([prefixRange(PINS)], untilMs, (responses) => {
      if (!responses.ok) return stepDone(responses)
      const nowMs = clock.monotonicMs()
      // A longer gap may be an outage, during which no backup could renew its pin.
      const elapsedMs = Math.min(nowMs - polledMs, POLL_MS)
      polledMs = nowMs
      seen = new Map(
        (responses.value[0]?.kvs ?? []).map(({ key, modRevision }) => {
          const before = seen.get(latin1(key))
          const idleMs = before?.modRevision === modRevision ? before.idleMs + elapsedMs : 0
          return [latin1(key), { modRevision, idleMs }]
        }),
      )
      if (seen.size === 0) return stepDone()
      if (!leads()) return expire(false, untilMs, stepDone)
      return leastRoomBytes((roomBytes) => {
        const isFull = roomBytes < MIN_FREE_BYTES
        if (isFull) diagnostics.log('warn', 'backup-ended-for-room', { roomBytes })
        expire(isFull, untilMs, stepDone)
      })
    })
  }

  const expire = (isFull: boolean, untilMs: number, stepDone: StepDone): void => {
    const expired = Array.from(seen).filter(([, { idleMs }]) => isFull || idleMs >= ABANDONED_MS)
    const done = whenAll(expired.length, stepDone)
    for (const [name, { modRevision }] of expired) {
      const key = fromLatin1(name)
      // Compare the mod revision, because the backup may have renewed its pin concurrently.
      const compare = isFull ? [] : [unchanged(key, modRevision)]
      metadata.commit({ compare, success: [deleteOp(key)], failure: [] }, { untilMs }, (deleted) =>
        done(deleted.ok ? ok() : deleted),
      )
    }
  }
  return tasks.begin({ name: 'end-holds', everyMs: POLL_MS, step })
}
