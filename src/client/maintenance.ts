/** The client's calls for the maintenance of a cluster: alarms, defragmentation, checksums and backups. */
import type { Failure } from '../base/index.ts'
import { EMPTY, failure, ok, SkeinError } from '../base/index.ts'
import type { AlarmMember, AlarmRequest, AlarmResponse, HashKvResponse } from '../messages/index.ts'
import type { Metadata } from '../http/index.ts'
import {
  ALARM_ACTION,
  ALARM_TYPE,
  decodeAlarmResponse,
  decodeDefragmentResponse,
  decodeHashKvResponse,
  decodeSnapshotResponse,
  encodeAlarmRequest,
  encodeHashKvRequest,
} from '../messages/index.ts'
import type { BackupFormat, FollowEntry, FollowState, RestoreEntry, RestoreProgress } from '../wire/index.ts'
import {
  decodeFollowState,
  decodeRestoreProgress,
  encodeFollowEntry,
  encodeRestoreEntry,
  FINISH_UPGRADE_PATH,
  FOLLOW_PATH,
  FORMAT_METADATA,
  RESTORE_PATH,
} from '../wire/index.ts'
import { GRPC_STATUS } from '../http/index.ts'
import type { Address } from '../world/index.ts'
import type { Borrowed, Call, CallAt } from './calls/calls.ts'
import type { OpenStream, ServerConnection } from './calls/connection.ts'
import { judge } from './errors.ts'
import type { CallOptions } from './types.ts'

/** A part of a backup, and about how many bytes follow it. That number is 0 for the last part only. */
export type SnapshotPart = { readonly bytes: Uint8Array; readonly remainingBytes: number }

export interface Maintenance {
  /** Resolves with the alarms that are raised now. */
  alarms(options?: CallOptions): Promise<readonly AlarmMember[]>
  /** Raises an alarm about a member, and all servers act on it. This is for tests. */
  raise(alarm: AlarmMember, options?: CallOptions): Promise<void>
  /** Ends these alarms, or all if none are given. Resolves with those that were ended. */
  disarm(alarms?: readonly AlarmMember[], options?: CallOptions): Promise<readonly AlarmMember[]>
  /**
   * Lets the cluster use what only the newest version knows. After that it accepts no older servers. Rejects with
   * `unimplemented`, which names them, if there are any.
   */
  finishUpgrade(options?: CallOptions): Promise<void>
  /**
   * Lets a cluster follow an etcd whose place it is to take. `skein follow` uses this, and says what each entry means.
   */
  follow(entry: FollowEntry, options?: CallOptions): Promise<FollowState>
  /** Sends one step of `skein restore` to a strong space. Steps are idempotent, so they are retried like reads. */
  restore(entry: RestoreEntry, options?: CallOptions): Promise<RestoreProgress>
  /**
   * Shrinks this server's database file by the space that it does not need any more. The server goes on serving
   * meanwhile.
   */
  defragment(endpoint: Address, options?: CallOptions): Promise<void>
  /**
   * A checksum of this server's keys at a revision, or at its newest one if that is 0. Servers whose data is equal
   * answer with equal checksums if they have compacted at the same revision.
   */
  hashKv(endpoint: Address, revision: number, options?: CallOptions): Promise<HashKvResponse>
  /**
   * A backup of one server's whole state at one moment, from this server or from any. There is no deadline, but the
   * server gives up if no part is read for a while. If it throws, the parts so far are not a backup.
   *
   * ```ts
   * for await (const { bytes } of client.maintenance.snapshot()) await file.write(bytes)
   * ```
   *
   * With the format `etcd` it is a snapshot that `etcdctl snapshot restore` takes.
   */
  snapshot(endpoint?: Address, format?: 'skein' | 'etcd'): AsyncIterable<SnapshotPart>
}

export type MaintenanceHost = {
  /** Calls `done` with the metadata of a new call, or with the reason why there is no token for it. */
  readonly authorize: (done: (metadata: Metadata | Failure) => void) => void
  /** Whether `authorize` gets a new token after this refusal. */
  readonly renew: (why: Failure, used: Metadata) => boolean
  readonly call: Call
  readonly callAt: CallAt
  /** A connection to this server, or to any. Undefined if all have been tried. */
  connection(endpoint: Address | undefined, tried: ReadonlySet<Address>): Borrowed | undefined
  readonly nowMs: () => number
}

const PATH = '/etcdserverpb.Maintenance'
/** The number of unread parts at which the server is told to wait. */
const MAX_PARTS = 16
const OPEN_LIMIT_MS = 10_000
/** A refused token is replaced this often. */
const MAX_NEW_TOKENS = 5

export function createMaintenance(host: MaintenanceHost): Maintenance {
  const alarm = (request: AlarmRequest, options: CallOptions | undefined): Promise<AlarmResponse> =>
    host.call(
      { path: `${PATH}/Alarm`, message: encodeAlarmRequest(request), writes: true, decode: decodeAlarmResponse },
      options,
    )

  const maintenance: Maintenance = {
    async alarms(options) {
      const response = await alarm({ action: ALARM_ACTION.get, memberId: 0n, alarm: ALARM_TYPE.none }, options)
      return response.alarms
    },
    async raise(raised, options) {
      await alarm({ action: ALARM_ACTION.activate, ...raised }, options)
    },
    async disarm(alarms, options) {
      const ended: AlarmMember[] = []
      for (const one of alarms ?? (await maintenance.alarms(options))) {
        const response = await alarm({ action: ALARM_ACTION.deactivate, ...one }, options)
        ended.push(...response.alarms)
      }
      return ended
    },
    async finishUpgrade(options) {
      await host.call({ path: FINISH_UPGRADE_PATH, message: EMPTY, writes: true, decode: () => ok({}) }, options)
    },
    follow(entry, options) {
      const message = encodeFollowEntry(entry)
      return host.call({ path: FOLLOW_PATH, message, writes: false, decode: decodeFollowState }, options)
    },
    restore(entry, options) {
      const message = encodeRestoreEntry(entry)
      return host.call({ path: RESTORE_PATH, message, writes: false, decode: decodeRestoreProgress }, options)
    },
    async defragment(endpoint, options) {
      const rpc = { path: `${PATH}/Defragment`, message: EMPTY, writes: false, decode: decodeDefragmentResponse }
      await host.callAt(endpoint, rpc, options)
    },
    hashKv(endpoint, revision, options) {
      const message = encodeHashKvRequest({ revision })
      const rpc = { path: `${PATH}/HashKV`, message, writes: false, decode: decodeHashKvResponse }
      return host.callAt(endpoint, rpc, options)
    },
    snapshot: (endpoint, format = 'skein') => ({
      [Symbol.asyncIterator]: () => openSnapshot(host, `${PATH}/Snapshot`, endpoint, format),
    }),
  }
  return maintenance
}

/** `path` is a call that answers as `Maintenance/Snapshot` does. */
export function openSnapshot(
  host: MaintenanceHost,
  path: string,
  endpoint: Address | undefined,
  format: BackupFormat,
): AsyncIterator<SnapshotPart> {
  const tried = new Set<Address>()
  let release = (): void => undefined
  let cancel = (): void => undefined
  let hasBegun = false
  /**
   * Why the backup has failed so far. A refusal by a server that was reached says more than that another server was
   * not.
   */
  let refusal: Failure | undefined
  let parts: SnapshotPart[] = []
  let isOver = false
  let problem: Failure | undefined
  let stream: OpenStream | undefined
  let isPaused = false
  let wake: (() => void) | undefined
  let renewals = 0
  let isAskedAgain = false

  const woken = (): void => {
    wake?.()
    wake = undefined
  }
  const end = (why: Failure | undefined): void => {
    if (isOver) return
    isOver = true
    problem = why
    release()
    woken()
  }
  /** Asks the next server. Returns false if none is left. */
  const ask = (): boolean => {
    const connection = host.connection(endpoint, tried)
    if (connection === undefined) return false
    release()
    release = connection.release
    tried.add(connection.to.address)
    authorize(connection.to)
    return true
  }
  const authorize = (to: ServerConnection): void =>
    host.authorize((metadata) => {
      if (isOver) return
      if (metadata instanceof Map) open(to, metadata)
      else end(metadata as Failure)
    })
  const open = (to: ServerConnection, metadata: Metadata): void => {
    // A proxy may add a `user-agent`, by which the server would take this client for one of etcd.
    const asked = new Map([...metadata, [FORMAT_METADATA, format]])
    cancel = to.stream(
      { path, metadata: asked, deadlineMs: host.nowMs() + OPEN_LIMIT_MS },
      (opened) => {
        stream = opened
        opened.send(EMPTY)
      },
      {
        onMessage(message) {
          hasBegun = true
          const decoded = decodeSnapshotResponse(message)
          if (!decoded.ok) {
            cancel()
            return end(decoded.error)
          }
          // The decoded part shares memory with everything that came with it, which would stay in memory as long as the
          // part.
          parts.push({ bytes: decoded.value.blob.slice(), remainingBytes: decoded.value.remainingBytes })
          if (parts.length >= MAX_PARTS && !isPaused) {
            isPaused = true
            stream?.pause()
          }
          woken()
        },
        onEnd(ended) {
          if (ended.status.code === GRPC_STATUS.ok) return end(undefined)
          const { error, again } = judge(to.address, ended, false)
          if (!hasBegun && !isOver && renewals++ < MAX_NEW_TOKENS && host.renew(error, metadata)) return authorize(to)
          if (refusal === undefined || error.code !== 'unreachable') refusal = error
          if (isOver) return
          if (ended.outcome === 'not-processed' && !isAskedAgain) {
            // The call may have arrived while a proxy ended the connection. A new connection may take it.
            isAskedAgain = true
            tried.delete(to.address)
          }
          // Parts of two servers do not make a backup.
          if (hasBegun || again === 'never') return end(error)
          if (!ask()) end(refusal)
        },
      },
    )
  }
  ask()

  return {
    async next() {
      const isReady = (): boolean => parts.length > 0 || isOver
      while (!isReady()) {
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      }
      const [first, ...rest] = parts
      if (first === undefined) {
        if (problem !== undefined) throw new SkeinError(problem)
        return { done: true, value: undefined }
      }
      parts = rest
      if (isPaused && parts.length === 0) {
        isPaused = false
        stream?.resume()
      }
      return { done: false, value: first }
    },
    async return() {
      cancel()
      end(failure('connection-lost', 'the backup was given up'))
      return { done: true, value: undefined }
    },
  }
}
