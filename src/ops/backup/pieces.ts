/** Content-addressed storage: pieces are named by their hash, so unchanged data is deduplicated across backups. */
import { concatBytes, failure, SkeinError } from '../../platform/base/index.ts'
import { digestOf, type BackupContext } from './context.ts'
import { takeInventory } from './inventory.ts'

const PIECES = 'pieces/'
export const PIECE_BYTES = 8_388_608

export const pieceName = (id: string): string => `${PIECES}${id.slice(0, 2)}/${id}`

const idOf = ({ world, target }: BackupContext, bytes: Uint8Array): string =>
  target.pieceId?.(bytes) ?? digestOf(world, bytes)

export interface Pieces {
  /** Stores a piece unless the backup target already has it, and resolves with its id. */
  put(bytes: Uint8Array): Promise<string>
  readonly sentBytes: number
}

/**
 * Opens the backup target's piece store. Hold the target's lock, or a prune may delete pieces that are assumed to
 * exist.
 */
export async function openPieces(context: BackupContext): Promise<Pieces> {
  const inventory = await takeInventory(context, PIECES)
  let sentBytes = 0
  return {
    async put(bytes) {
      const id = idOf(context, bytes)
      const name = pieceName(id)
      if (inventory.has(name, bytes.length)) return id
      await inventory.put(name, bytes)
      sentBytes += bytes.length
      return id
    },
    get sentBytes() {
      return sentBytes
    },
  }
}

export async function getPiece(context: BackupContext, id: string): Promise<Uint8Array> {
  const bytes = await context.target.get(pieceName(id))
  if (bytes !== undefined && idOf(context, bytes) === id) return bytes
  const reason = bytes === undefined ? 'is missing' : 'is damaged'
  const hint = 'skein backup verify TARGET finds everything that is damaged, and the next backup sends it again.'
  throw new SkeinError({ ...failure('backup-damaged', `the backup is damaged: ${pieceName(id)} ${reason}`), hint })
}

/** Regroups a byte stream into pieces of `pieceBytes`. The last may be shorter. */
export async function* inPieces(
  chunks: AsyncIterable<Uint8Array>,
  pieceBytes: number = PIECE_BYTES,
): AsyncGenerator<Uint8Array> {
  let gathered: Uint8Array[] = []
  let length = 0
  for await (const chunk of chunks) {
    for (let offset = 0; offset < chunk.length;) {
      const slice = chunk.subarray(offset, offset + pieceBytes - length)
      gathered.push(slice)
      length += slice.length
      offset += slice.length
      if (length < pieceBytes) continue
      yield concatBytes(gathered)
      gathered = []
      length = 0
    }
  }
  if (length > 0) yield concatBytes(gathered)
}
