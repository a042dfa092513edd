/**
 * etcdserverpb.Maintenance: Status, Alarm, Defragment, Hash, HashKV, MoveLeader and Downgrade. `HashKV` matches etcd's
 * hash of the same data. `Hash` covers the keys, not the whole database file as in etcd.
 */
import { failure, MAX_SUPPORTED_LEVEL, memberId, VERSION } from '../../platform/base/index.ts'
import type { UnaryHandler } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import type { AlarmMember, BackgroundTask } from '../../protocol/etcd/index.ts'
import type { TaskStatus } from '../../platform/tasks/index.ts'
import {
  ALARM_ACTION,
  ALARM_TYPE,
  ALARM_REQUEST,
  HASH_KV_REQUEST,
  MOVE_LEADER_REQUEST,
  DISK_FULL_TEXT,
  HASH_KV_RESPONSE,
  HASH_RESPONSE,
  MOVE_LEADER_RESPONSE,
  STATUS_RESPONSE,
} from '../../protocol/etcd/index.ts'
import { ERASURE_REQUEST, ERASURE_RESPONSE } from '../../protocol/wire/index.ts'
import { respondWith, rejectCall, sessionOf } from './call.ts'
import { downgradeHandler } from './downgrade.ts'
import { ETCD_VERSION } from './version.ts'

/**
 * Status reports a background task once it has been running or failing this long. Normal runs and transient errors are
 * shorter.
 */
const SLOW_TASK_MS = 3_000

/** Reports a background task only if it is slow or keeps failing. */
function slowOrFailingTask({ name, runningMs = 0, failingMs = 0, lastFailure }: TaskStatus): readonly BackgroundTask[] {
  if (runningMs < SLOW_TASK_MS && failingMs < SLOW_TASK_MS) return []
  const problem =
    failingMs >= SLOW_TASK_MS && lastFailure !== undefined ? `${lastFailure.message} (${lastFailure.code})` : ''
  return [
    {
      name: name.replaceAll('-', ' '),
      runningMs: Math.round(runningMs),
      failingMs: problem === '' ? 0 : Math.round(failingMs),
      problem,
      ...(problem !== '' && lastFailure && { code: lastFailure.code }),
    },
  ]
}

export function maintenanceHandlers(requests: Requests): ReadonlyMap<string, UnaryHandler> {
  const status: UnaryHandler = (_bytes, call) => {
    const current = requests.status()
    const storage = requests.storage()
    const follows = requests.following()
    const restore = requests.clusterRestore()
    const [signingKey = '', acceptedKey] = requests.keyFingerprints()
    const body = STATUS_RESPONSE.encode({
      version: ETCD_VERSION,
      dbSize: storage.sizeBytes,
      leader: current.leader ?? 0n,
      // Skein reports this server's last durable log index as `raftIndex`, whereas etcd reports its commit index.
      raftIndex: current.durableIndex,
      raftTerm: current.term,
      raftAppliedIndex: current.appliedIndex,
      errors: [
        ...(current.leader === undefined ? ['etcdserver: no leader'] : []),
        ...(requests.isDiskFull() ? [DISK_FULL_TEXT] : []),
        ...requests.alarms().map(alarmText),
      ],
      dbSizeInUse: storage.inUseBytes,
      isLearner: current.isLearner,
      ...(current.role === 'data' && { isData: true }),
      level: current.level,
      knownLevel: MAX_SUPPORTED_LEVEL,
      skeinVersion: VERSION,
      signingKey,
      ...(acceptedKey !== undefined && { acceptedKey }),
      tasks: requests.tasks().flatMap(slowOrFailingTask),
      ...(restore && { restore }),
      ...(follows && { following: { ...follows.record, lastsMs: follows.lastsMs, silentMs: follows.silentMs } }),
    })
    respondWith(requests, call, { ok: true, value: { body, revision: current.revision } })
  }

  const moveLeader: UnaryHandler = (bytes, call) => {
    const request = MOVE_LEADER_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    if (request.value.targetId <= 0n) {
      return rejectCall(
        call,
        failure('invalid-request', 'leader transfer needs the id of the new leader, but targetID is 0', {
          etcd: 'ErrBadLeaderTransferee',
        }),
      )
    }
    requests.moveLeader(memberId(request.value.targetId), call.deadlineMs, (result) => {
      if (!result.ok) return rejectCall(call, result.error)
      respondWith(requests, call, {
        ok: true,
        value: { body: MOVE_LEADER_RESPONSE.encode({}), revision: requests.status().revision },
      })
    })
  }

  /**
   * Handles the Alarm RPC. Even listing goes through the Raft log, so that the list includes every alarm raised
   * earlier.
   */
  const alarm: UnaryHandler = (bytes, call) => {
    const request = ALARM_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const problem = problemOf(request.value)
    if (problem !== undefined) return rejectCall(call, failure('invalid-request', problem))
    const session = sessionOf(call)
    if (!session.ok) return rejectCall(call, session.error)
    const write = { kind: 'alarm', caller: call, bytes, session: session.value } as const
    requests.write({ ...write, deadlineMs: call.deadlineMs }, (result) => respondWith(requests, call, result))
  }

  const hashKv: UnaryHandler = (bytes, call) => {
    const request = HASH_KV_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const { revision } = request.value
    return requests.hashKeys('etcd', Math.max(0, revision), (result) => {
      if (!result.ok) return rejectCall(call, result.error)
      const { hash, compactedRevision } = result.value
      // As in etcd, HashKV also rejects a revision equal to the compacted revision.
      if (revision > 0 && revision <= compactedRevision)
        return rejectCall(
          call,
          failure('compacted', `cannot hash the keys: revision ${revision} is compacted`, { etcd: 'ErrCompacted' }),
        )
      const body = HASH_KV_RESPONSE.encode({ hash, compactRevision: compactedRevision })
      return respondWith(requests, call, { ok: true, value: { body, revision: requests.status().revision } })
    })
  }

  const hash: UnaryHandler = (_bytes, call) =>
    requests.hashKeys('own', 0, (result) => {
      if (!result.ok) return rejectCall(call, result.error)
      const body = HASH_RESPONSE.encode({ hash: result.value.hash })
      return respondWith(requests, call, { ok: true, value: { body, revision: result.value.revision } })
    })

  const defragment: UnaryHandler = (bytes, call) => {
    const request = ERASURE_REQUEST.decode(bytes)
    const reportsErasure = request.ok && request.value.reportsErasure
    requests.defragment({ erasesObjects: request.ok && request.value.erasesObjects }, (result) => {
      if (!result.ok) return rejectCall(call, result.error)
      // As in etcd, the Defragment response has no header.
      return call.respond([ERASURE_RESPONSE.encode(reportsErasure ? { erasure: result.value } : {})])
    })
  }

  return new Map([
    ['/etcdserverpb.Maintenance/Defragment', defragment],
    ['/etcdserverpb.Maintenance/Downgrade', downgradeHandler()],
    ['/etcdserverpb.Maintenance/Hash', hash],
    ['/etcdserverpb.Maintenance/HashKV', hashKv],
    ['/etcdserverpb.Maintenance/Status', status],
    ['/etcdserverpb.Maintenance/MoveLeader', moveLeader],
    ['/etcdserverpb.Maintenance/Alarm', alarm],
  ])
}

function problemOf({ action, alarm }: { readonly action: number; readonly alarm: number }): string | undefined {
  if (action < ALARM_ACTION.get || action > ALARM_ACTION.deactivate) return `there is no action ${action} for alarms`
  if (alarm < ALARM_TYPE.none || alarm > ALARM_TYPE.corrupt) return `there is no alarm of type ${alarm}`
  if (action !== ALARM_ACTION.get && alarm === ALARM_TYPE.none) return 'the request names no alarm'
  return undefined
}

/** Formats an alarm like etcd's `AlarmMember.String()`, including the trailing space. */
function alarmText(alarm: AlarmMember): string {
  return `memberID:${alarm.memberId} alarm:${alarmName(alarm)} `
}

export function alarmName({ alarm }: AlarmMember): string {
  return alarm === ALARM_TYPE.corrupt ? 'CORRUPT' : 'NOSPACE'
}
