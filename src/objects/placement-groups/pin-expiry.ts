/**
 * Expires stale backup pins. A pin blocks garbage collection of everything deleted after its creation
 * (`s3/backup-restore/pins.ts`). Its idle time counts the space's uptime, so that elections and restarts do not keep an
 * abandoned pin alive.
 */
import { ok, whenAll } from '../../platform/base/index.ts'
import { deleteOp, PINS, unchanged, prefixRange } from '../metadata/index.ts'
import { type StepDone, type Task, FIRST_POLL_MS } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { GarbageContext } from './garbage-collector.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'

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

export function expirePins({ world, tasks, metadata, leads, uptime, leastRoomBytes }: PinExpiryContext): Task {
  const { clock, diagnostics } = world
  let polledMs: number | undefined

  const step = (stepDone: StepDone): void => {
    const timers = uptime.timers('pins')
    if (timers === undefined) {
      polledMs = undefined
      return stepDone()
    }
    const untilMs = clock.monotonicMs() + TIMEOUT_MS
    return metadata.read([prefixRange(PINS)], untilMs, (responses) => {
      if (!responses.ok) return stepDone(responses)
      const nowMs = clock.monotonicMs()
      // A longer gap may be an outage, during which no backup could renew its pin.
      const outageMs = nowMs - (polledMs ?? nowMs) - POLL_MS - TIMEOUT_MS
      polledMs = nowMs
      if (outageMs > 0)
        for (const key of timers.keys())
          timers.start(key, ABANDONED_MS, Math.max(0, (timers.ageMs(key) ?? 0) - outageMs))
      // A renewal changes the pin's revision, and so starts a new timer.
      const pins = responses.value[0]?.kvs ?? []
      timers.keepOnly(pins.map(({ modRevision }) => String(modRevision)))
      const abandoned = pins.filter(({ modRevision }) => timers.wait(String(modRevision), ABANDONED_MS) >= ABANDONED_MS)
      if (pins.length === 0) return stepDone()
      if (!leads()) return expire(abandoned, false, untilMs, stepDone)
      return leastRoomBytes((roomBytes) => {
        const isFull = roomBytes < MIN_FREE_BYTES
        if (isFull) diagnostics.log('warn', 'backup-ended-for-room', { roomBytes })
        expire(isFull ? pins : abandoned, isFull, untilMs, stepDone)
      })
    })
  }

  const expire = (expired: readonly KeyValue[], isFull: boolean, untilMs: number, stepDone: StepDone): void => {
    const done = whenAll(expired.length, stepDone)
    for (const { key, modRevision } of expired) {
      // Compare the mod revision, because the backup may have renewed its pin concurrently.
      const compare = isFull ? [] : [unchanged(key, modRevision)]
      metadata.commit({ compare, success: [deleteOp(key)], failure: [] }, { untilMs }, (deleted) =>
        done(deleted.ok ? ok() : deleted),
      )
    }
  }
  return tasks.begin({ name: 'end-holds', everyMs: POLL_MS, firstDelayMs: FIRST_POLL_MS, step })
}
