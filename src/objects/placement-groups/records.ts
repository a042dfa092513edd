/**
 * The placement group record: `s/GROUP` lists its replicas, which have the same states as those of a space. A joining
 * replica takes new blobs at once and backfills the rest. A leaving one stays complete while another is joining.
 */
import { memberId, ok, MIN_SAFE_REPLICAS, type MemberId, type Result } from '../../platform/base/index.ts'
import type { MessageCodec } from '../../protocol/etcd/index.ts'
import {
  bigUint64Field,
  boolField,
  message,
  repeatedField,
  stringField,
  uint64Field,
} from '../../protocol/etcd/index.ts'
import { markCaughtUp } from '../../cluster/placement/index.ts'
import type { ReplicaReason, ReplicaPhase, SpaceReplica } from '../../protocol/wire/index.ts'

export type GroupReplica = SpaceReplica & {
  /** Whether anti-entropy found this replica complete since the last replica joined. */
  readonly isChecked?: boolean
  /**
   * For a leaving replica: whether it was complete, and has been sent every blob since. An abandoned joiner never was.
   * Unknown if it began to leave below the feature level `leavingReplicas`.
   */
  readonly wasComplete?: boolean
}
export type PlacementGroupRecord = { readonly copies: readonly GroupReplica[] }
/** A placement group's replica set, with its number and its record's mod revision. */
export type PlacementGroup = PlacementGroupRecord & { readonly number: number; readonly revision: number }

type StoredReplica = {
  readonly id: bigint
  readonly server: bigint
  readonly state: string
  readonly reason: string
  readonly isChecked: boolean
  readonly wasComplete: number
}

/** The values of `wasComplete`, by their stored number. */
const WAS_COMPLETE: readonly (boolean | undefined)[] = [undefined, false, true]

const STORED_REPLICA: MessageCodec<StoredReplica> = message('ShardCopy', {
  id: bigUint64Field(1),
  server: bigUint64Field(2),
  state: stringField(3),
  reason: stringField(4),
  isChecked: boolField(5),
  wasComplete: uint64Field(6),
})

const PLACEMENT_GROUP: MessageCodec<{ readonly copies: readonly StoredReplica[] }> = message('Shard', {
  copies: repeatedField(1, STORED_REPLICA),
})

export const encodePlacementGroup = ({ copies }: PlacementGroupRecord): Uint8Array =>
  PLACEMENT_GROUP.encode({
    copies: copies.map((replica) => ({
      ...replica,
      isChecked: replica.isChecked === true,
      wasComplete: WAS_COMPLETE.indexOf(replica.wasComplete),
    })),
  })

export function decodePlacementGroup(bytes: Uint8Array): Result<PlacementGroupRecord> {
  const group = PLACEMENT_GROUP.decode(bytes)
  if (!group.ok) return group
  return ok({ copies: group.value.copies.map(replicaOf) })
}

function replicaOf(stored: StoredReplica): GroupReplica {
  const wasComplete = WAS_COMPLETE[stored.wasComplete]
  return {
    id: memberId(stored.id),
    server: memberId(stored.server),
    state: stored.state as ReplicaPhase,
    reason: stored.reason as ReplicaReason,
    isChecked: stored.isChecked,
    ...(wasComplete !== undefined && { wasComplete }),
  }
}

/** The replicas that receive new blobs. A leaving replica does so while another is joining. */
export function writableReplicas({ copies }: PlacementGroupRecord): readonly GroupReplica[] {
  const isMoving = copies.some(({ state }) => state === 'joining')
  return copies.filter(({ state }) => state !== 'leaving' || isMoving)
}

/** The replicas that can vouch for a blob that they have: those that receive new blobs, and are not joining. */
export const establishedReplicas = (record: PlacementGroupRecord): readonly GroupReplica[] =>
  writableReplicas(record).filter(({ state }) => state !== 'joining')

/** The replicas that should have every blob of the placement group. The failure margin counts these. */
export const completeReplicas = (record: PlacementGroupRecord): readonly GroupReplica[] =>
  establishedReplicas(record).filter(({ wasComplete }) => wasComplete !== false)

/** How many established replicas must have a blob for it to be durable. */
export const requiredReplicas = (record: PlacementGroupRecord): number =>
  Math.min(MIN_SAFE_REPLICAS, establishedReplicas(record).length)

/**
 * Whether a new blob on the replicas in `having` is durable: two must have it. A joining replica counts, because no
 * replica is removed before others have all its blobs.
 *
 * While a single-server cluster grows, one replica is enough unless `able` lists a second that can take the blob, so
 * that an unresponsive joining server does not block writes. The `newcomers` may all be discarded, so their replicas
 * are never required, and never suffice.
 */
export function isDurable(
  record: PlacementGroupRecord,
  holders: readonly MemberId[],
  writable: () => readonly MemberId[],
  newcomers: readonly MemberId[] = [],
): boolean {
  const accepting = writableReplicas(record)
  const count = (ids: readonly MemberId[]): number => accepting.filter(({ id }) => ids.includes(id)).length
  const isLasting = ({ server }: GroupReplica): boolean => !newcomers.includes(server)
  const lasting = accepting.filter(isLasting)
  if (lasting.length > 0 && !lasting.some(({ id }) => holders.includes(id))) return false
  const needed =
    establishedReplicas(record).filter(isLasting).length < MIN_SAFE_REPLICAS
      ? Math.max(1, count(writable()))
      : MIN_SAFE_REPLICAS
  return count(holders) >= Math.min(MIN_SAFE_REPLICAS, needed)
}

/**
 * A fingerprint of the replica set and its states. Replica ids are unique, so one with leaving replicas never recurs.
 */
export const fingerprintOf = ({ copies }: PlacementGroupRecord): string =>
  copies.map(({ id, state }) => `${id} ${state}`).join()

/**
 * Returns the replica set after this server has found its replica complete, or undefined if unchanged.
 *
 * A joining replica is promoted. It may still lack blobs written just before, so leaving replicas are removed only
 * after enough others have passed anti-entropy again.
 */
export function afterVerified({ copies }: PlacementGroupRecord, self: MemberId): readonly GroupReplica[] | undefined {
  const localReplica = copies.find(({ server }) => server === self)
  if (localReplica?.state === 'joining') return markCaughtUp(copies, localReplica).map(unchecked)
  const isLeft = copies.some(({ state }) => state === 'leaving') && !copies.some(({ state }) => state === 'joining')
  if (!isLeft || localReplica?.state !== 'stays' || localReplica.isChecked === true) return undefined
  const checked = copies.map((replica) => (replica === localReplica ? { ...replica, isChecked: true } : replica))
  const staying = checked.filter(({ state }) => state === 'stays')
  const isDurable =
    staying.filter(({ isChecked }) => isChecked === true).length >= Math.min(MIN_SAFE_REPLICAS, staying.length)
  return isDurable ? staying.map(unchecked) : checked
}

/**
 * Whether a replica set change requires anti-entropy on this server. A replica that stays is kept current by the watch
 * on blob records, so it needs a pass only if a leaving replica waits for one.
 */
export function needsAntiEntropy(
  { copies }: PlacementGroupRecord,
  before: PlacementGroupRecord,
  self: MemberId,
): boolean {
  const localReplica = copies.find(({ server }) => server === self)
  if (localReplica === undefined) return before.copies.some(({ server }) => server === self)
  return localReplica.state === 'joining' || afterVerified({ copies }, self) !== undefined
}

/**
 * Returns the replica set to store for a plan. A new replica set invalidates the earlier checks.
 *
 * If a plan needs a server again while its leaving replica is still complete, that replica stays: as a joining one it
 * would lower the failure margin.
 */
export function afterPlanned(record: PlacementGroupRecord, planned: readonly GroupReplica[]): readonly GroupReplica[] {
  const complete = completeReplicas(record)
  const mayReturn = complete.filter((replica) => replica.state === 'leaving' && isKnownComplete(replica))
  const returns = ({ state, server }: GroupReplica): boolean =>
    state === 'joining' && mayReturn.some((replica) => replica.server === server)
  const withCompleteness = (replica: GroupReplica): GroupReplica => {
    if (replica.state !== 'leaving') return replica
    const before = complete.find(({ id }) => id === replica.id)
    if (before === undefined) return { ...replica, wasComplete: false }
    return before.state === 'stays' ? { ...replica, wasComplete: true } : replica
  }
  return planned.map((replica) =>
    unchecked(returns(replica) ? { ...replica, state: 'stays' } : withCompleteness(replica)),
  )
}

/** An older record has only the reason to go by: no joining replica is rebalanced. */
const isKnownComplete = ({ wasComplete, reason }: GroupReplica): boolean =>
  wasComplete ?? (reason === 'balance' || reason === 'apart')

const unchecked = (replica: GroupReplica): GroupReplica => ({ ...replica, isChecked: false })
