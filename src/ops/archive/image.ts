/** Uploads an image of the engine, beside the records that follow its cut. */
import { IDENTITY_FILE, parseIdentity } from '../../cluster/member/index.ts'
import { EMPTY, refuse, spaceId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { ArchivedChunk, ArchivedFile } from '../../protocol/wire/index.ts'
import { restoredInterval } from '../../replication/replica/index.ts'
import type { EngineCursor, EngineSnapshot } from '../../storage/engine/index.ts'
import { PairBuffer, PIECE_BYTES, PieceUpload, sendInventory } from './pieces.ts'
import { pieceName, type Head, type ImageName, type ServerArchive } from './server-archive.ts'
import { sleep } from './waits.ts'

/** Requests get a turn after this much has been read. */
const SLICE_BYTES = 128 * 1024

export type Image = ImageName & {
  readonly sizeBytes: number
  /** That of the archive's state at its cut. */
  readonly replayBytes: number
  /** The feature level in its identity file, which a restore checks before it takes the archive. */
  readonly level: number
}

export function levelOfFiles(world: World, files: readonly ArchivedFile[]): number {
  const { content = EMPTY } = files.find(({ name }) => name === IDENTITY_FILE) ?? {}
  const identity = parseIdentity(world, content, IDENTITY_FILE)
  return identity.ok ? identity.value.level : 0
}

/** What the archive held at the image's cut, besides the engine. */
export type ImageContent = {
  readonly head: Head
  readonly files: readonly ArchivedFile[]
  readonly chunks: readonly ArchivedChunk[]
}

export class ImageUpload {
  readonly #archive: ServerArchive
  readonly #nextCount: () => number
  #snapshot: EngineSnapshot | undefined
  #cursor: EngineCursor | undefined

  constructor(archive: ServerArchive, snapshot: EngineSnapshot, nextCount: () => number) {
    this.#archive = archive
    this.#snapshot = snapshot
    this.#nextCount = nextCount
  }

  /** Closes the snapshot, whose pages the database cannot reuse. `send` rejects unless it has read everything. */
  release(): void {
    this.#cursor?.close()
    this.#snapshot?.close()
    this.#cursor = this.#snapshot = undefined
  }

  /** The manifest goes last, so an image that is listed is complete. */
  async send({ head: { number, checksum, state }, files, chunks }: ImageContent): Promise<Image> {
    const upload = (): PieceUpload =>
      new PieceUpload(this.#archive, () => pieceName(number, state.owner, this.#nextCount()))
    const pairs = upload()
    try {
      const buffer = new PairBuffer()
      for (const { group } of state.logs) await this.#sendGroup(group, buffer, pairs)
      if (buffer.sizeBytes > 0) await pairs.add(buffer.take())
    } finally {
      this.release()
    }
    const { sizeBytes } = pairs
    const [pieces, inventory] = [await pairs.finish(), await sendInventory(upload(), chunks)]
    const name = await this.#archive.putManifest(number, {
      record: checksum,
      state,
      files,
      inventory,
      pieces,
      sizeBytes,
    })
    return { ...name, sizeBytes, replayBytes: state.replayBytes, level: levelOfFiles(this.#archive.files.world, files) }
  }

  async #sendGroup(group: number, buffer: PairBuffer, upload: PieceUpload): Promise<void> {
    const { start, end } = restoredInterval(spaceId(group))
    const cursor = (this.#cursor = this.#openSnapshot().reader.scan(start, end))
    let sliceEnd = buffer.sizeBytes + SLICE_BYTES
    while (cursor.next()) {
      buffer.add(cursor.key, cursor.value)
      if (buffer.sizeBytes < sliceEnd) continue
      if (buffer.sizeBytes >= PIECE_BYTES) await upload.add(buffer.take())
      await sleep(this.#archive.files.world, 0)
      this.#openSnapshot()
      sliceEnd = buffer.sizeBytes + SLICE_BYTES
    }
    cursor.close()
    this.#cursor = undefined
    // Many small spaces must not add up to one long turn, or one large piece.
    if (buffer.sizeBytes >= PIECE_BYTES) await upload.add(buffer.take())
    await sleep(this.#archive.files.world, 0)
  }

  #openSnapshot(): EngineSnapshot {
    return this.#snapshot ?? refuse('cancelled', 'the image was given up, so that it does not fill the disk')
  }
}
