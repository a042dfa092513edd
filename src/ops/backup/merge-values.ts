/**
 * Restores an available space by merging its backup, as a peer would send it (`merge-changes.ts`).
 *
 * Guarantees: (1) every saved value and every live write counts once, however often and through whichever replicas the
 * restore runs; (2) a resumed restore does not revive what a client has deleted.
 *
 * The actor id is a hash of the backup, the space's generation and the number of earlier complete restores. Commands that
 * cannot see each other's writes therefore agree on it without a quorum.
 */
import { retry } from '../../client/index.ts'
import type { AvailableSpace, Exchange } from '../../client/index.ts'
import { failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { Change, CrdtMessage, VersionVector } from '../../protocol/wire/index.ts'
import { decodeCrdtMessage, encodeCrdtMessage } from '../../protocol/wire/index.ts'
import { digestOf, sleep, type BackupContext } from './context.ts'
import { MARKER_KEY } from './formats/index.ts'
import { eachChange, findLastRecords, type LastRecords, type ReadRecords } from './merge-changes.ts'

const BATCH_BYTES = 262_144
/** What a change takes besides its key and value, roughly. */
const CHANGE_BYTES = 64
const TIMEOUT_MS = 30_000
/** How often the stream to a replica may be opened without progress in between. */
const ATTEMPTS = 5
const PAUSE_MS = 1_000

type World = Pick<BackupContext['world'], 'clock' | 'hasher'>

export type SavedValues = {
  /** The SHA-256 of the backup file, in hex. */
  readonly backup: string
  readonly last: LastRecords
  /** The number of changes in a complete restore. */
  readonly changes: number
}

export type Merge = {
  readonly world: World
  readonly space: AvailableSpace
  /** The space's `clusterId`. */
  readonly generation: bigint
  readonly saved: SavedValues
}

/** Reads the backup twice, and writes nothing. */
export async function planMerge(backup: string, read: ReadRecords): Promise<SavedValues> {
  const last = await findLastRecords(read)
  const end = await eachChange(read, { last, actor: 0n, marker: '' }, () => undefined)
  return { backup, last, changes: end.dot.number }
}

/** Differs from the plain digest, which marks a restore by value. */
const markerOf = ({ backup }: SavedValues, round: number): string => `${backup} merge ${round}`

const actorOf = ({ world, generation, saved }: Merge, round: number): bigint =>
  BigInt(`0x${digestOf(world, utf8(`skein restore ${generation} ${markerOf(saved, round)}`)).slice(0, 16)}`)

type MergeProgress =
  /** `round` counts the complete restores of this backup into the space. A new one needs dots of its own. */
  | { readonly type: 'new' | 'begun'; readonly round: number }
  /** Another backup is being restored, or this one with ordinary writes. */
  | { readonly type: 'other' }

/** Finds how far the restore has come, as far as the replicas that answer know. */
export async function findMerge(merge: Merge): Promise<MergeProgress> {
  const { space, saved } = merge
  const exchange = await space.exchange()
  const vector = await request(exchange, { type: 'what', number: 0 }).finally(() => exchange.close())
  const marker = await space.register(MARKER_KEY).get()
  if (marker !== undefined) {
    const round = Number(marker.split(' ').at(-1))
    return marker === markerOf(saved, round) ? { type: 'begun', round } : { type: 'other' }
  }
  for (let round = 0; ; round++) {
    const mergedUpTo = vector.get(actorOf(merge, round)) ?? 0
    if (mergedUpTo < saved.changes) return { type: mergedUpTo === 0 ? 'new' : 'begun', round }
  }
}

/**
 * Sends the changes that the space lacks, and continues at another replica if one is lost.
 * `onMarked` runs once the space has its marker.
 */
export async function mergeValues(
  merge: Merge,
  round: number,
  read: ReadRecords,
  onMarked?: () => Promise<void>,
): Promise<void> {
  let [failures, highest] = [0, 0]
  const onSent = async (number: number): Promise<void> => {
    if (highest === 0) await onMarked?.()
    if (number > highest) [failures, highest] = [0, number]
  }
  return retry(async () => sendMissing(merge, { round, read, onSent }), {
    policy: 'idempotent',
    givesUp: () => ++failures === ATTEMPTS,
    pause: async () => sleep(merge.world, PAUSE_MS),
  })
}

type Attempt = {
  readonly round: number
  readonly read: ReadRecords
  readonly onSent: (number: number) => Promise<void>
}

async function sendMissing(merge: Merge, { round, read, onSent }: Attempt): Promise<void> {
  const { space, saved } = merge
  const actor = actorOf(merge, round)
  const exchange = await space.exchange()
  try {
    const mergedUpTo = (await request(exchange, { type: 'what', number: 0 })).get(actor) ?? 0
    let changes: Change[] = []
    let sizeBytes = 0
    const flush = async (): Promise<void> => {
      const last = changes.at(-1)
      if (last === undefined) return
      await request(exchange, { type: 'changes', changes })
      await space.backup.confirm(last.dot)
      await onSent(last.dot.number)
      ;[changes, sizeBytes] = [[], 0]
    }
    const end = await eachChange(read, { last: saved.last, actor, marker: markerOf(saved, round) }, async (change) => {
      if (change.dot.number <= mergedUpTo) return
      changes.push(change)
      sizeBytes += CHANGE_BYTES + change.cell.length + (change.effect.type === 'put' ? change.effect.bytes.length : 0)
      if (sizeBytes >= BATCH_BYTES) await flush()
    })
    // The marker goes on its own, so that it stays if the values exceed the quota.
    await flush()
    changes.push(end)
    await flush()
  } finally {
    exchange.close()
  }
}

/** Resolves with the replica's version vector, once the message's changes are on its disk. */
async function request(exchange: Exchange, message: CrdtMessage): Promise<VersionVector> {
  exchange.send(encodeCrdtMessage(message))
  const response = decodeCrdtMessage(await exchange.next(TIMEOUT_MS))
  if (!response.ok) throw new SkeinError(response.error)
  if (response.value.type === 'have') return response.value.vector
  throw new SkeinError(
    failure('protocol-error', `the replica sent ${response.value.type} instead of its version vector`),
  )
}
