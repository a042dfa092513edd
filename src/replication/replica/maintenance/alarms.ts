/**
 * etcd's alarms (NOSPACE, CORRUPT), as replicated state. Forbidden writes are rejected at apply time, so that all
 * replicas agree. Source: etcd 3.4 `etcdserver/api/v3alarm/alarms.go`, `etcdserver/apply.go` (applierV3Capped),
 * `etcdserver/corrupt.go`.
 */
import { concatBytes, EMPTY, failure, type Failure, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { AlarmMember, AlarmRequest, RequestOp, TxnRequest } from '../../../protocol/etcd/index.ts'
import { ALARM_ACTION, ALARM_TYPE, ALARM_RESPONSE } from '../../../protocol/etcd/index.ts'
import type { SplitEntry } from '../../../protocol/wire/index.ts'
import type { Operation } from '../apply/operations.ts'
import { readU64, recordEnd, recordKey, u64 } from '../metadata-records.ts'

export interface Alarms {
  /** The raised alarms, sorted by type and member. */
  list(): readonly AlarmMember[]
  /**
   * Changes the alarms and returns the encoded response without etcd's header. Must be called inside the engine's
   * `applyBatch`.
   */
  apply(request: AlarmRequest, writer: EngineWriter): Uint8Array
  /**
   * Says why the present alarms forbid an operation, with the failure quota-exceeded or data-corrupt. Returns undefined
   * if none does. NOSPACE spares an operation that `isExempt`.
   */
  refusal(operation: Operation, isExempt?: boolean): Failure | undefined
}

/** Loads the alarms from the engine. A record has the type (u8) and the member (u64) in its key, and an empty value. */
export function openAlarms(engine: EngineReader, space: SpaceId): Alarms {
  let alarms: readonly AlarmMember[] = load(engine, space)
  const ofType = (type: number): readonly AlarmMember[] =>
    type === ALARM_TYPE.none ? alarms : alarms.filter(({ alarm }) => alarm === type)

  return {
    list: () => alarms,
    apply({ action, memberId, alarm }, writer) {
      const matching = alarms.filter((raised) => raised.memberId === memberId && raised.alarm === alarm)
      switch (action) {
        case ALARM_ACTION.get:
          return ALARM_RESPONSE.encode({ alarms: ofType(alarm) })
        case ALARM_ACTION.activate: {
          const raised = { memberId, alarm }
          if (matching.length === 0) {
            alarms = [...alarms, raised].sort(byTypeAndMember)
            writer.put(alarmKey(space, raised), EMPTY)
          }
          return ALARM_RESPONSE.encode({ alarms: [raised] })
        }
        case ALARM_ACTION.deactivate:
          for (const cleared of matching) writer.remove(alarmKey(space, cleared))
          alarms = alarms.filter((raised) => !matching.includes(raised))
          return ALARM_RESPONSE.encode({ alarms: matching })
        default:
          // Unknown alarm actions are ignored, as in etcd.
          return ALARM_RESPONSE.encode({ alarms: [] })
      }
    },
    refusal(operation, isExempt = false) {
      if (alarms.length === 0 || isAlwaysAllowed(operation)) return undefined
      const [corrupt] = ofType(ALARM_TYPE.corrupt)
      if (corrupt !== undefined) {
        const member = corrupt.memberId.toString(16)
        return failure('data-corrupt', `member ${member} was found to differ from the others: writes are refused`)
      }
      const [full] = ofType(ALARM_TYPE.nospace)
      if (full === undefined || isExempt || !grows(operation)) return undefined
      const member = full.memberId.toString(16)
      return failure(
        'quota-exceeded',
        `the database of member ${member} has reached its quota: writes are refused until the NOSPACE alarm is disarmed`,
      )
    },
  }
}

/**
 * Operations allowed under any alarm, since they store no client data (as in etcd). A split only moves existing data,
 * and a stuck one would leave keys without a shard.
 */
const ALWAYS_ALLOWED: ReadonlySet<Operation['type']> = new Set([
  'alarm',
  'leaseCheckpoints',
  'clock',
  'uptime',
  'auth',
  'bounds',
  'cut',
])
/**
 * Shard split steps that alarms do block: if replicas diverge the child shard may get wrong data, so no split starts or
 * cuts over, and the parent keeps the keys it handed off.
 */
const BLOCKED_SPLIT_STEPS: ReadonlySet<SplitEntry['type']> = new Set(['begin', 'give', 'discard'])

function isAlwaysAllowed(operation: Operation): boolean {
  // A transaction that has locked its keys must be able to complete, and a snapshot stores no data.
  if (operation.type === 'crossShard') return !('request' in operation.request)
  return (
    ALWAYS_ALLOWED.has(operation.type) && !(operation.type === 'cut' && BLOCKED_SPLIT_STEPS.has(operation.request.type))
  )
}

/**
 * Whether the operation can grow the database. Deletes (as in etcd) and claiming jobs do not count, although they write
 * records: they are how a full database shrinks.
 */
function grows(operation: Operation): boolean {
  if (operation.type === 'put' || operation.type === 'leaseGrant') return true
  if (operation.type === 'crossShard') return 'request' in operation.request && hasPut(operation.request.request)
  if (operation.type === 'index') return operation.request.type === 'create' || operation.request.type === 'build'
  if (operation.type === 'restore') return operation.request.type === 'records'
  return (operation.type === 'txn' || operation.type === 'do') && hasPut(operation.request)
}

function hasPut({ success, failure: failureOps }: TxnRequest): boolean {
  const isPut = (op: RequestOp): boolean =>
    op.type === 'put' || op.type === 'enqueue' || (op.type === 'txn' && hasPut(op.txn))
  return success.some(isPut) || failureOps.some(isPut)
}

function load(engine: EngineReader, space: SpaceId): AlarmMember[] {
  const start = recordKey(space, 'alarm', EMPTY)
  const alarms: AlarmMember[] = []
  const cursor = engine.scan(start, recordEnd(space, 'alarm'))
  while (cursor.next()) {
    const { key } = cursor
    alarms.push({ alarm: key[start.length] ?? 0, memberId: readU64(key, start.length + 1) })
  }
  cursor.close()
  return alarms.sort(byTypeAndMember)
}

function alarmKey(space: SpaceId, { memberId, alarm }: AlarmMember): Uint8Array {
  return recordKey(space, 'alarm', concatBytes([Uint8Array.of(alarm), u64(memberId)]))
}

function byTypeAndMember(a: AlarmMember, b: AlarmMember): number {
  if (a.alarm !== b.alarm) return a.alarm - b.alarm
  return a.memberId < b.memberId ? -1 : a.memberId > b.memberId ? 1 : 0
}
