/**
 * Stores a backup's sorted object metadata in pieces, with content-defined chunking on the keys. A changed record then
 * changes one piece, and the others are deduplicated against earlier backups.
 */
import { fromLatin1, latin1, SkeinError } from '../../platform/base/index.ts'
import { bytesField, message, repeatedField, type MessageCodec } from '../../protocol/etcd/index.ts'
import type { BackupContext } from './context.ts'
import { getPiece, type Pieces } from './pieces.ts'

/** A key-value record of the object store's metadata. `name` is its key in Latin-1, one character per byte. */
export type SavedRecord = { readonly name: string; readonly value: Uint8Array }
/** One content-addressed piece of a metadata listing. `from` is its first key, and `id` its SHA-256. */
export type ListedPiece = { readonly from: string; readonly id: string }
export type Listing = readonly ListedPiece[]

type Pair = { readonly key: Uint8Array; readonly value: Uint8Array }
const PAIR: MessageCodec<Pair> = message('SavedPair', {
  key: bytesField(1),
  value: bytesField(2),
})
const PAIRS: MessageCodec<{ readonly pairs: readonly Pair[] }> = message('SavedPairs', {
  pairs: repeatedField(1, PAIR),
})

/** A piece ends after one key in `ONE_OF` on average, chosen by its checksum, within the two size limits below. */
const KEYS_PER_PIECE = 64
const MIN_PIECE_BYTES = 65_536
const MAX_PIECE_BYTES = 4_194_304

export interface ListingWriter {
  /** Appends a record. Await each call before the next. */
  add(record: SavedRecord): Promise<void>
  finish(): Promise<Listing>
}

export function writeListing({ world }: Pick<BackupContext, 'world'>, pieces: Pieces): ListingWriter {
  const listing: ListedPiece[] = []
  let pairs: Pair[] = []
  let from = ''
  let sizeBytes = 0
  const endPiece = async (): Promise<void> => {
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
      const isBoundary = sizeBytes >= MIN_PIECE_BYTES && world.checksum(key) % KEYS_PER_PIECE === 0
      if (isBoundary || sizeBytes >= MAX_PIECE_BYTES) await endPiece()
    },
    async finish() {
      await endPiece()
      return listing
    },
  }
}

/**
 * Called with the key range of a damaged piece of a listing. Without this callback, `readListing` rejects with
 * `backup-damaged`.
 */
export type OnDamage = (names: string, reason: string) => void

/** Yields the saved metadata records whose keys start with `prefix`, in key order. */
export async function* readListing(
  context: BackupContext,
  listing: Listing,
  prefix: string,
  onDamage?: OnDamage,
): AsyncGenerator<SavedRecord> {
  const isBefore = (name: string): boolean => name < prefix && !name.startsWith(prefix)
  for (const [index, { from, id }] of listing.entries()) {
    const next = listing[index + 1]
    // If the next piece of the listing also starts before `prefix`, this piece cannot hold a matching key.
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
