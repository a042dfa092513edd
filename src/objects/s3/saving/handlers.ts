/** The unary RPCs behind `skein backup --files` and `skein restore`. */
import type { Done, Failure, Result } from '../../../platform/base/index.ts'
import { EMPTY, failure, latin1, writeU32 } from '../../../platform/base/index.ts'
import { SHARDS } from '../../../storage/blobs/index.ts'
import { toStatus } from '../../../api/etcd/index.ts'
import type { Call, UnaryHandler } from '../../../api/listener/index.ts'
import type { RestoreResponse } from '../../../protocol/wire/index.ts'
import {
  decodeHoldRequest,
  decodeBlobRange,
  decodeRestoreBucketRequest,
  decodeRestoreFileRequest,
  decodeRestoreKeyRequest,
  encodeHoldResponse,
  encodeRestoreResponse,
  SAVING_PATHS,
} from '../../../protocol/wire/index.ts'
import type { SavingContext } from './context.ts'
import { insideOf, isWanted } from './closed-bucket.ts'
import { changeHold, isDrawnName } from './holds.ts'
import { noteBackup } from './last-backup.ts'
import { restoreBucket, restoreKey } from './restored-bucket.ts'
import { expirationFinder } from './restored-expiration.ts'
import { restoreFile } from './restored-file.ts'
import type { Restored } from './restored-version.ts'

const PATIENCE_MS = 10_000

export function savingHandlers(context: SavingContext): ReadonlyMap<string, UnaryHandler> {
  const { world, store, blobs, lacksHolds } = context
  const untilOf = ({ deadlineMs }: Pick<Call, 'deadlineMs'>): number =>
    Math.min(deadlineMs, world.clock.monotonicMs() + PATIENCE_MS)

  const hold: UnaryHandler = (message, call) => {
    const request = decodeHoldRequest(message)
    const problem = request.ok ? lacksHolds() : request.error
    if (!request.ok || problem !== undefined) return call.fail(toStatus(problem as Failure))
    return changeHold(store, request.value, untilOf(call), (changed) =>
      changed.ok ? call.respond([encodeHoldResponse(changed.value)]) : call.fail(toStatus(changed.error)),
    )
  }

  const readBlob: UnaryHandler = (message, call) => {
    const range = decodeBlobRange(message)
    if (!range.ok) return call.fail(toStatus(range.error))
    const { shard, id, from, to } = range.value
    if (shard >= SHARDS || !isDrawnName(id)) return call.fail(toStatus(NO_SUCH_BLOB))
    const reading = blobs.read({ shard, id }, from, to)
    return reading.next((read) => {
      reading.close()
      if (!read.ok) return call.fail(toStatus(read.error))
      const check = new Uint8Array(4)
      writeU32(check, 0, world.checksum(read.value))
      return call.respond([check, read.value])
    })
  }

  const findExpiration = expirationFinder(context)
  const bringBack: UnaryHandler = (message, call) => {
    const request = decodeRestoreFileRequest(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const file = { ...request.value, key: latin1(request.value.key) }
    const untilMs = untilOf(call)
    const end: Done<Restored> = (restored) => {
      if (!restored.ok) return call.fail(toStatus(restored.error))
      const [isNew, isLeftOut] = [restored.value === 'new', restored.value === 'left-out']
      const response = { isNew, isLeftOut, missingUsers: [] }
      if (!isNew || file.asks) return call.respond([encodeRestoreResponse(response)])
      return findExpiration(file, untilMs, (found) =>
        found.ok
          ? call.respond([encodeRestoreResponse({ ...response, ...found.value })])
          : call.fail(toStatus(found.error)),
      )
    }
    // A dry run for a noncurrent version needs the object's full state, so it takes the normal path.
    if (file.asks && !file.isOld) return isWanted(store, file, untilMs, end)
    return insideOf(store, file.bucket, untilMs, (inside) =>
      inside.ok ? restoreFile({ ...context, store: inside.value }, file, untilMs, end) : end(inside),
    )
  }

  /** Wraps a handler to create the object metadata space first, which a new cluster lacks. */
  const making =
    <T>(
      decode: (message: Uint8Array) => Result<T>,
      run: (context: SavingContext, request: T, untilMs: number, done: Done<RestoreResponse>) => void,
    ): UnaryHandler =>
    (message, call) => {
      const request = decode(message)
      if (!request.ok) return call.fail(toStatus(request.error))
      const untilMs = untilOf(call)
      return context.prepare(untilMs, (ready) => {
        if (!ready.ok) return call.fail(toStatus(ready.error))
        return run(context, request.value, untilMs, (restored) =>
          restored.ok ? call.respond([encodeRestoreResponse(restored.value)]) : call.fail(toStatus(restored.error)),
        )
      })
    }

  const note: UnaryHandler = (_message, call) => {
    const untilMs = untilOf(call)
    const end = (noted: Result<void>): void => (noted.ok ? call.respond([EMPTY]) : call.fail(toStatus(noted.error)))
    const problem = lacksHolds()
    if (problem !== undefined) return call.fail(toStatus(problem))
    // A cluster without buckets has no object metadata space yet.
    return context.prepare(untilMs, (ready) => (ready.ok ? noteBackup(world, store, untilMs, end) : end(ready)))
  }

  return new Map([
    [SAVING_PATHS.hold, hold],
    [SAVING_PATHS.readBlob, readBlob],
    [SAVING_PATHS.restoreFile, bringBack],
    [SAVING_PATHS.restoreBucket, making(decodeRestoreBucketRequest, restoreBucket)],
    [SAVING_PATHS.restoreKey, making(decodeRestoreKeyRequest, restoreKey)],
    [SAVING_PATHS.noteBackup, note],
  ])
}

const NO_SUCH_BLOB = failure('invalid-request', 'there is no part with such a name')
