/**
 * Lets a cluster mirror a running etcd until cutover. `skein follow` reads the etcd and proposes its changes. The phase
 * (protocol/wire/etcd-migration.ts) is replicated state, so the command can be restarted anywhere, or run twice. Until the cluster is
 * `open`, only the upstream etcd changes its keys and leases.
 */
import type { Failure, Result, SpaceId } from '../../platform/base/index.ts'
import { EMPTY, err, failure, invariant, ok } from '../../platform/base/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import type { MvccStore, Slice } from '../../storage/mvcc/index.ts'
import type { FollowedLease, FollowPhase, FollowRecord, FollowStep } from '../../protocol/wire/index.ts'
import { decodeFollowRecord, encodeFollowRecord, encodeFollowState } from '../../protocol/wire/index.ts'
import type { Operation } from './apply/operations.ts'
import { recordKey } from './metadata-records.ts'
import type { Answer } from './types.ts'

/** Loads the etcd mirroring state; undefined if this cluster was not created to mirror an etcd. */
export function loadFollow(engine: EngineReader, space: SpaceId): FollowRecord | undefined {
  const stored = engine.get(recordKey(space, 'follow', EMPTY))
  if (stored === undefined) return undefined
  const record = decodeFollowRecord(stored)
  invariant(record.ok, 'follow-record', () => (record.ok ? '' : record.error.message))
  return record.value
}

const INITIAL_RECORD: FollowRecord = {
  phase: 'following',
  etcd: 0n,
  turn: 0n,
  alarm: 0n,
  sinceMs: 0,
  heardMs: 0,
  seen: 0,
}

/** The initial mirroring record of a cluster restored from a snapshot of the etcd that it will follow. */
export function firstFollow(space: SpaceId): { readonly key: Uint8Array; readonly value: Uint8Array } {
  return { key: recordKey(space, 'follow', EMPTY), value: encodeFollowRecord(INITIAL_RECORD) }
}

/** Whether the cluster is still before cutover from etcd: clients are rejected and leases do not expire. */
export const isBeforeCutover = (record: FollowRecord | undefined): boolean =>
  record !== undefined && record.phase !== 'open'

/** The error returned to clients before cutover from etcd; undefined once the cluster serves clients. */
export function checkClientsAllowed(record: FollowRecord | undefined): Failure | undefined {
  if (record === undefined || record.phase === 'open') return undefined
  const why =
    record.phase === 'cancelled' ? 'was to replace an etcd, but the migration was cancelled' : 'follows an etcd'
  return failure('following', `this cluster ${why}, and answers no clients yet`)
}

/** Operations that change state owned by the upstream etcd; rejected until cutover. */
const UPSTREAM_OPERATIONS: ReadonlySet<Operation['type']> = new Set([
  'put',
  'deleteRange',
  'txn',
  'do',
  'index',
  'compact',
  'leaseGrant',
  'leaseRevoke',
  'leaseExpiry',
  'leaseCheckpoints',
  'auth',
])

export function checkWriteWhileFollowing(record: FollowRecord | undefined, { type }: Operation): Failure | undefined {
  return UPSTREAM_OPERATIONS.has(type) ? checkClientsAllowed(record) : undefined
}

/** For each mirroring phase, the phases from which it may be entered. */
const ALLOWED_FROM: Readonly<Record<FollowPhase, readonly FollowPhase[]>> = {
  following: ['following', 'equal', 'cancelled'],
  equal: ['following', 'equal'],
  open: ['equal', 'open'],
  cancelled: ['following', 'equal', 'cancelled'],
}

type MirrorState = { readonly store: MvccStore; follow: FollowRecord | undefined }

/** Applies an etcd mirroring command. Returns undefined if the time slice ran out before it completed. */
export function applyFollow(
  state: MirrorState,
  space: SpaceId,
  { request: entry, timeMs }: Extract<Operation, { type: 'follow' }>,
  slice: Slice,
): Result<Answer> | undefined {
  const { store, follow } = state
  if (follow === undefined) return err(notAMirror())
  const save = (next: FollowRecord): void => {
    state.follow = next
    slice.writer.put(recordKey(space, 'follow', EMPTY), encodeFollowRecord(next))
  }
  if (entry.type === 'news' || entry.type === 'compact') {
    if (follow.phase !== 'following')
      return err(
        failure(
          'invalid-request',
          `cannot apply changes from etcd: the migration is in the phase "${follow.phase}", not "following"`,
        ),
      )
    const applied = store.applySlice(
      entry.type === 'news'
        ? { type: 'followed', request: entry }
        : { type: 'compact', request: { revision: entry.revision, physical: false } },
      slice,
    )
    if (applied?.ok !== true) return applied
    if (entry.type === 'news') save({ ...follow, seen: Math.max(follow.seen, entry.seen), heardMs: timeMs })
  }
  // `turn` is a phase change's idempotency token: an equal one marks a retry that is already applied.
  if (entry.type === 'phase' && entry.turn !== follow.turn) {
    const problem = checkPhaseChange(follow, store.revision, entry)
    if (problem !== undefined) return err(problem)
    const { phase, etcd, turn, alarm } = entry
    const isNew = phase !== follow.phase || etcd !== follow.etcd
    const sinceMs = isNew ? timeMs : follow.sinceMs
    save({ phase, etcd, turn, alarm, sinceMs, heardMs: timeMs, seen: follow.seen })
  }
  return responseOf(state, timeMs, entry.type === 'look')
}

function checkPhaseChange(follow: FollowRecord, revision: number, step: FollowStep): Failure | undefined {
  const { phase, etcd, turn } = follow
  if (!ALLOWED_FROM[step.phase].includes(phase))
    return failure(
      'invalid-request',
      `the migration is in the phase "${phase}" already, and cannot change to "${step.phase}"`,
    )
  if (turn !== step.after)
    return failure('invalid-request', `another client has changed the phase of the migration to "${phase}" meanwhile`)
  if (etcd !== 0n && etcd !== step.etcd)
    return failure('wrong-cluster', `the cluster follows the etcd ${etcd.toString(16)}, not ${step.etcd.toString(16)}`)
  if (step.revision !== revision && (step.phase === 'equal' || step.phase === 'open'))
    return failure(
      'invalid-request',
      `cannot cut over: the cluster is at revision ${revision} by now, not at ${step.revision}`,
    )
  return undefined
}

function responseOf({ store, follow }: MirrorState, nowMs: number, withLeases: boolean): Result<Answer> {
  const leases: FollowedLease[] = []
  if (withLeases) store.leases.visit(undefined, Number.POSITIVE_INFINITY, ({ id, ttl }) => leases.push({ id, ttl }))
  const { revision, compactedRevision } = store
  const record: FollowRecord = follow ?? { ...INITIAL_RECORD, phase: 'open' }
  return ok({ body: encodeFollowState({ ...record, revision, compactedRevision, nowMs, leases }), revision })
}

function notAMirror(): Failure {
  const hint = 'Create one from a snapshot of the etcd: skein restore FILE --up-data DIR --follow'
  return { ...failure('invalid-request', 'this cluster was not created to follow an etcd'), hint }
}
