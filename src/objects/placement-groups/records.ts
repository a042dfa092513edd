/**
 * The placement group record: `s/GROUP` lists its replicas, which have the same states as those of a space. A joining
 * replica takes new blobs at once and backfills the rest. A leaving one stays complete while another is joining.
 */
import type { MemberId, Result } from '../../platform/base/index.ts'
import { memberId, ok, SAFE_COPIES } from '../../platform/base/index.ts'
import type { MessageCodec } from '../../protocol/etcd/index.ts'
import { bigUint64Field, boolField, message, repeatedField, stringField } from '../../protocol/etcd/index.ts'
import { stays } from '../../cluster/placement/index.ts'
import type { CopyReason, CopyPhase, SpaceCopy } from '../../protocol/wire/index.ts'

/** `isChecked`: anti-entropy found this replica complete since the last replica joined. */
export type ShardCopy = SpaceCopy & { readonly isChecked?: boolean }
export type ShardRecord = { readonly copies: readonly ShardCopy[] }
/** `revision` is the record's mod revision. */
export type Shard = ShardRecord & { readonly number: number; readonly revision: number }

type StoredCopy = {
  readonly id: bigint
  readonly server: bigint
  readonly state: string
  readonly reason: string
  readonly isChecked: boolean
}

const STORED_COPY: MessageCodec<StoredCopy> = message<StoredCopy>(
  'ShardCopy',
  () => ({ id: 0n, server: 0n, state: '', reason: '', isChecked: false }),
  {
    id: bigUint64Field(1),
    server: bigUint64Field(2),
    state: stringField(3),
    reason: stringField(4),
    isChecked: boolField(5),
  },
)

const SHARD: MessageCodec<{ readonly copies: readonly StoredCopy[] }> = message<{
  readonly copies: readonly StoredCopy[]
}>('Shard', () => ({ copies: [] }), { copies: repeatedField(1, STORED_COPY) })

export const encodeShard = ({ copies }: ShardRecord): Uint8Array =>
  SHARD.encode({ copies: copies.map((copy) => ({ ...copy, isChecked: copy.isChecked === true })) })

export function decodeShard(bytes: Uint8Array): Result<ShardRecord> {
  const shard = SHARD.decode(bytes)
  if (!shard.ok) return shard
  return ok({
    copies: shard.value.copies.map((copy) => ({
      id: memberId(copy.id),
      server: memberId(copy.server),
      state: copy.state as CopyPhase,
      reason: copy.reason as CopyReason,
      isChecked: copy.isChecked,
    })),
  })
}

/** The replicas that receive new blobs. A leaving replica does so while another is joining. */
export function takingCopies({ copies }: ShardRecord): readonly ShardCopy[] {
  const isMoving = copies.some(({ state }) => state === 'joining')
  return copies.filter(({ state }) => state !== 'leaving' || isMoving)
}

/** The replicas that should have every blob. */
export const wholeCopies = (record: ShardRecord): readonly ShardCopy[] =>
  takingCopies(record).filter(({ state }) => state !== 'joining')

/** How many complete replicas must have a blob for it to be durable. */
export const neededCopies = (record: ShardRecord): number => Math.min(SAFE_COPIES, wholeCopies(record).length)

/**
 * Whether a new blob on the replicas in `having` is durable: two must have it. A joining replica counts, because no
 * replica is removed before others have all its blobs.
 *
 * While a single-server cluster grows, one is enough if `able` offers no second, so that an unresponsive joiner does
 * not block writes.
 */
export function isSafe(record: ShardRecord, having: readonly MemberId[], able: () => readonly MemberId[]): boolean {
  const taking = takingCopies(record)
  const count = (ids: readonly MemberId[]): number => taking.filter(({ id }) => ids.includes(id)).length
  const needed = neededCopies(record) < SAFE_COPIES ? Math.max(1, count(able())) : SAFE_COPIES
  return count(having) >= Math.min(SAFE_COPIES, needed)
}

/**
 * A fingerprint of the replica set and its states. Replica ids are unique, so one with leaving replicas never recurs.
 */
export const nameOf = ({ copies }: ShardRecord): string => copies.map(({ id, state }) => `${id} ${state}`).join()

/**
 * Returns the replica set after this server has found its replica complete, or undefined if unchanged.
 *
 * A joining replica becomes `stays`. It may still lack blobs written just before, so leaving replicas are removed only
 * after enough others have passed anti-entropy again.
 */
export function settled({ copies }: ShardRecord, self: MemberId): readonly ShardCopy[] | undefined {
  const own = copies.find(({ server }) => server === self)
  if (own?.state === 'joining') return stays(copies, own).map(unchecked)
  const isLeft = copies.some(({ state }) => state === 'leaving') && !copies.some(({ state }) => state === 'joining')
  if (!isLeft || own?.state !== 'stays' || own.isChecked === true) return undefined
  const checked = copies.map((copy) => (copy === own ? { ...copy, isChecked: true } : copy))
  const staying = checked.filter(({ state }) => state === 'stays')
  const isSafe = staying.filter(({ isChecked }) => isChecked === true).length >= Math.min(SAFE_COPIES, staying.length)
  return isSafe ? staying.map(unchecked) : checked
}

/**
 * Whether a replica set change requires anti-entropy on this server. An unchanged replica follows the watch, so it
 * needs a pass only if a leaving replica waits for one.
 */
export function isConcerned({ copies }: ShardRecord, before: ShardRecord, self: MemberId): boolean {
  const own = copies.find(({ server }) => server === self)
  if (own === undefined) return before.copies.some(({ server }) => server === self)
  return own.state === 'joining' || settled({ copies }, self) !== undefined
}

/** Clears a replica's `isChecked` flag. */
export const unchecked = (copy: ShardCopy): ShardCopy => ({ ...copy, isChecked: false })
