/**
 * What the space for files says of a shard: `s/SHARD` lists the servers with copies. A copy goes through the same
 * states as that of a space. One that joins takes new blobs at once and fetches the others. One that leaves stays
 * complete as long as another one joins.
 */
import type { MemberId, Result } from '../../platform/base/index.ts'
import { memberId, ok, SAFE_COPIES } from '../../platform/base/index.ts'
import type { MessageCodec } from '../../protocol/etcd/index.ts'
import { bigUint64Field, boolField, message, repeatedField, stringField } from '../../protocol/etcd/index.ts'
import { stays } from '../../cluster/placement/index.ts'
import type { CopyReason, CopyPhase, SpaceCopy } from '../../protocol/wire/index.ts'

/** `isChecked` says that nothing was missing there since the last copy has joined. */
export type ShardCopy = SpaceCopy & { readonly isChecked?: boolean }
export type ShardRecord = { readonly copies: readonly ShardCopy[] }
/** `revision` names the state of the record. */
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

/** The copies that take new blobs. One that leaves does so as long as another one joins. */
export function takingCopies({ copies }: ShardRecord): readonly ShardCopy[] {
  const isMoving = copies.some(({ state }) => state === 'joining')
  return copies.filter(({ state }) => state !== 'leaving' || isMoving)
}

/** The copies that have every blob. */
export const wholeCopies = (record: ShardRecord): readonly ShardCopy[] =>
  takingCopies(record).filter(({ state }) => state !== 'joining')

/** How many whole copies must have a blob before it is safe without any other. */
export const neededCopies = (record: ShardRecord): number => Math.min(SAFE_COPIES, wholeCopies(record).length)

/**
 * Returns whether a new blob counts that the copies `having` have on disk. Two must have it, and a copy that joins is
 * as good as any other, because none goes before others have all that it has.
 *
 * A cluster of one server has one copy. While it grows, one disk is enough only if no copy of `able` could be the
 * second one, so that a server which joins and takes nothing holds nobody up.
 */
export function isSafe(record: ShardRecord, having: readonly MemberId[], able: () => readonly MemberId[]): boolean {
  const taking = takingCopies(record)
  const count = (ids: readonly MemberId[]): number => taking.filter(({ id }) => ids.includes(id)).length
  const needed = neededCopies(record) < SAFE_COPIES ? Math.max(1, count(able())) : SAFE_COPIES
  return count(having) >= Math.min(SAFE_COPIES, needed)
}

/**
 * Names the copies and their states. Each copy has an id of its own, so a state in which copies leave never comes back.
 */
export const nameOf = ({ copies }: ShardRecord): string => copies.map(({ id, state }) => `${id} ${state}`).join()

/**
 * Returns the copies after this server has found nothing missing in this state of the record. Undefined if that
 * changes nothing.
 *
 * A copy that joins stays from now on, and takes part in every write. Blobs that were written just before may still be
 * missing there, so copies that leave wait until enough others have been compared once more.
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
 * Whether a server has to compare its files because the copies have changed. Whoever keeps its copy hears of each blob
 * anyway, so it has nothing to do unless another copy waits for its word.
 */
export function isConcerned({ copies }: ShardRecord, before: ShardRecord, self: MemberId): boolean {
  const own = copies.find(({ server }) => server === self)
  if (own === undefined) return before.copies.some(({ server }) => server === self)
  return own.state === 'joining' || settled({ copies }, self) !== undefined
}

/** The copy as long as nobody has compared it in the present state of the record. */
export const unchecked = (copy: ShardCopy): ShardCopy => ({ ...copy, isChecked: false })
