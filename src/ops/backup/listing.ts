/**
 * Stores records in the order of their keys, cut into pieces where the keys themselves say so. So one changed record
 * changes one piece, and the others are there from earlier backups.
 */
import { EMPTY, fromLatin1, latin1, SkeinError } from '../../platform/base/index.ts'
import type { MessageCodec } from '../../protocol/etcd/index.ts'
import { bytesField, message, repeatedField } from '../../protocol/etcd/index.ts'
import type { BackupContext } from './context.ts'
import type { Pieces } from './pieces.ts'
import { getPiece } from './pieces.ts'

/** Names have one character for each byte, as those of files do in the cluster. */
export type Saved = { readonly name: string; readonly value: Uint8Array }
/** A piece with the records from `from` on, which is the first one's name. */
export type ListedPiece = { readonly from: string; readonly id: string }
export type Listing = readonly ListedPiece[]

type Pair = { readonly key: Uint8Array; readonly value: Uint8Array }
const PAIR: MessageCodec<Pair> = message<Pair>('SavedPair', () => ({ key: EMPTY, value: EMPTY }), {
  key: bytesField(1),
  value: bytesField(2),
})
const PAIRS: MessageCodec<{ readonly pairs: readonly Pair[] }> = message<{ readonly pairs: readonly Pair[] }>(
  'SavedPairs',
  () => ({ pairs: [] }),
  { pairs: repeatedField(1, PAIR) },
)

/** A piece ends behind one key of so many, but not before it has some size, and always at the largest. */
const ONE_OF = 64
const LEAST_BYTES = 65_536
const MOST_BYTES = 4_194_304

export interface ListingWriter {
  /** Takes the next record. Wait for it before the one that follows. */
  add(record: Saved): Promise<void>
  finish(): Promise<Listing>
}

export function writeListing({ world }: Pick<BackupContext, 'world'>, pieces: Pieces): ListingWriter {
  const listing: ListedPiece[] = []
  let pairs: Pair[] = []
  let from = ''
  let sizeBytes = 0
  const end = async (): Promise<void> => {
    if (pairs.length === 0) return
    listing.push({ from, id: await pieces.put(PAIRS.encode({ pairs })) })
    pairs = []
    sizeBytes = 0
  }
  return {
    async add({ name, value }) {
      const key = fromLatin1(name)
      if (pairs.length === 0) from = name
      pairs.push({ key, value: value.slice() })
      sizeBytes += key.length + value.length
      const isCut = sizeBytes >= LEAST_BYTES && world.checksum(key) % ONE_OF === 0
      if (isCut || sizeBytes >= MOST_BYTES) await end()
    },
    async finish() {
      await end()
      return listing
    },
  }
}

/**
 * Hears of a piece that is not whole, and of the names that it had. Without it such a piece ends the reading
 * with `backup-damaged`.
 */
export type OnDamage = (names: string, reason: string) => void

/** Reads the records whose names begin with a text, in their order. */
export async function* readListing(
  context: BackupContext,
  listing: Listing,
  prefix: string,
  onDamage?: OnDamage,
): AsyncGenerator<Saved> {
  const isBefore = (name: string): boolean => name < prefix && !name.startsWith(prefix)
  for (const [at, { from, id }] of listing.entries()) {
    const next = listing[at + 1]
    // The next piece begins before the prefix or with it, so nothing of it is in this one.
    if (next !== undefined && isBefore(next.from)) continue
    if (!isBefore(from) && !from.startsWith(prefix)) return
    const bytes = await getPiece(context, id).catch((error: unknown) => {
      if (onDamage === undefined || !(error instanceof SkeinError) || error.code !== 'backup-damaged') throw error
      onDamage(`all from ${from} to ${next?.from ?? 'the end'}`, error.message)
      return undefined
    })
    if (bytes === undefined) continue
    const pairs = PAIRS.decode(bytes)
    if (!pairs.ok) throw new Error(pairs.error.message)
    for (const { key, value } of pairs.value.pairs) {
      const name = latin1(key)
      if (name.startsWith(prefix)) yield { name, value }
      else if (!isBefore(name)) return
    }
  }
}
