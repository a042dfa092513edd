/**
 * etcdserverpb.Maintenance/Snapshot: streams a backup in Skein's format (protocol/wire/backup-file.ts) or etcd's, at the
 * client's pace. A stalled stream times out, because an open snapshot keeps the engine from reusing pages.
 * `remaining_bytes` is an estimate, but is 0 exactly in the last message. Source: etcd 3.4
 * `etcdserver/api/v3rpc/maintenance.go`.
 */
import { type Failure, failure, workSlice } from '../../platform/base/index.ts'
import type { StreamHandler } from '../listener/index.ts'
import type { Backup, Requests } from '../../cluster/member/index.ts'
import { SNAPSHOT_RESPONSE } from '../../protocol/etcd/index.ts'
import { GRPC_STATUS, type Metadata } from '../../protocol/http/index.ts'
import { BACKUP_SESSION_REQUEST, BACKUP_STEP, FORMAT_METADATA, type BackupFormat } from '../../protocol/wire/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import { BackupSession } from './backup-session.ts'
import { toStatus } from './errors.ts'

/** Limits on the time and the number of chunks spent sending a backup before yielding to the event loop. */
const SLICE = { maxMs: 4, maxSteps: 8 } as const
const STALL_TIMEOUT_MS = 30_000
/**
 * Concurrent backups per server. Each holds one of the storage engine's four snapshots; the rest are kept for lagging
 * followers.
 */
const MAX_BACKUPS = 2
const STOPPING = failure('stopping', 'the backup was aborted: this server is shutting down')
const TOO_MANY = failure(
  'too-many-requests',
  `${MAX_BACKUPS} backups are being taken from this server, across all spaces, which is the limit`,
)

/** The backups in progress on a server, across all spaces. */
export type OpenBackups = Set<() => void>

export interface SnapshotService {
  readonly handler: StreamHandler
  /** Closes all backup streams at shutdown, before the storage engine closes. */
  stop(): void
}

/**
 * Picks the backup format from the gRPC metadata, as the request has no fields. gRPC libraries always send
 * `user-agent`; Skein's clients never do, and the earliest ones name no format and accept only Skein's.
 */
function formatFor(metadata: Metadata): BackupFormat {
  const requested = metadata.get(FORMAT_METADATA)
  if (requested === 'etcd' || requested === 'skein') return requested
  return metadata.has('user-agent') ? 'etcd' : 'skein'
}

export function createSnapshotService(world: World, requests: Requests, all: OpenBackups): SnapshotService {
  const open = new Set<() => void>()
  let isStopped = false
  const handler: StreamHandler = (call) => {
    let hasRequest = false
    let backup: Backup | undefined
    let session: BackupSession | undefined
    let estimateBytes = requests.storage().inUseBytes
    let isClosed = false
    let isBlocked = false
    let isScheduled = false
    let stallTimer: Timer | undefined

    const close = (): void => {
      isClosed = true
      stallTimer?.cancel()
      session?.close()
      backup?.close()
      backup = undefined
      open.delete(abort)
      all.delete(abort)
    }
    const refuse = (reason: Failure): void => {
      close()
      call.finish(toStatus(reason))
    }
    const abort = (): void => refuse(STOPPING)
    const wait = (): void => {
      stallTimer?.cancel()
      stallTimer = world.clock.setTimer(STALL_TIMEOUT_MS, () => {
        if (!isClosed) refuse(failure('timed-out', `the client read nothing of the backup for ${STALL_TIMEOUT_MS} ms`))
      })
    }
    const pump = (): void => {
      if (isScheduled || isClosed) return
      isScheduled = true
      world.endOfTurn(() => {
        isScheduled = false
        if (!isClosed && !isBlocked) sendSome()
      })
    }
    const sendSome = (): void => {
      wait()
      if (!workSlice(() => world.clock.monotonicMs(), SLICE, sendPart)) pump()
    }
    /** Sends the next chunk of the backup. Returns true if flow control blocks the stream or the backup is complete. */
    const sendPart = (): boolean => {
      const part = backup?.next()
      // A backup yields empty chunks while it skips history, or in etcd's format during its sizing pass.
      if (part?.bytes.length === 0) return false
      if (part === undefined) {
        close()
        call.finish({ code: GRPC_STATUS.ok, message: '' })
        return true
      }
      estimateBytes = Math.max(1, estimateBytes - part.bytes.length)
      const remainingBytes = part.isLast ? 0 : estimateBytes
      isBlocked = !call.send(SNAPSHOT_RESPONSE.encode({ remainingBytes, blob: part.bytes }))
      return isBlocked
    }
    const begin = (format: ReturnType<typeof formatFor>): void =>
      requests.backup(format, (opened) => {
        // The client may have disconnected while opening the backup waited for a long write to finish.
        if (isClosed) return opened.ok ? opened.value.close() : undefined
        if (!opened.ok) return refuse(opened.error)
        backup = opened.value
        return pump()
      })

    const sendCaptured = (captured: Backup): void => {
      backup = captured
      if (all.size >= MAX_BACKUPS) return refuse(TOO_MANY)
      all.add(abort)
      return pump()
    }
    const onSessionStep = (step: number): void => {
      session ??= new BackupSession(requests, { respond: (bytes) => void call.send(bytes), refuse, send: sendCaptured })
      open.add(abort)
      wait()
      session.onStep(step)
    }

    return {
      onMessage(message) {
        if (isClosed) return
        if (hasRequest) return
        if (isStopped) return abort()
        const request = BACKUP_SESSION_REQUEST.decode(message)
        const step = request.ok ? request.value.step : BACKUP_STEP.none
        if (session !== undefined || step !== BACKUP_STEP.none) return onSessionStep(step)
        if (all.size >= MAX_BACKUPS) return refuse(TOO_MANY)
        const format = formatFor(call.metadata)
        hasRequest = true
        open.add(abort)
        all.add(abort)
        return begin(format)
      },
      onHalfClose() {
        // The client sends a single request and may half-close at once.
      },
      onWritable() {
        isBlocked = false
        if (backup !== undefined) pump()
      },
      onCancel: close,
    }
  }
  return {
    handler,
    stop() {
      isStopped = true
      for (const abort of Array.from(open)) abort()
    },
  }
}
