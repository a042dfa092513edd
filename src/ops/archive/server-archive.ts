/**
 * One member's archive in a target. Every name is written once.
 *
 *     servers/NAME/log/000000012/345     record 12,345: the cuts since the last one, and their log entries
 *     servers/NAME/images/NUMBER-TIME    the manifest of an image, at the last cut of that record
 *     servers/NAME/pieces/LABEL-WRITER-K an image's key-value pairs, a list of chunks, or entries of a large record
 *     servers/NAME/chunks/LABEL-PATH     a chunk file, as it is on disk
 *     servers/NAME/request               a request that a busy owner is asked to append. Only this name is written again
 *
 * A label is the number of the next record at the time of the upload. Pruning goes by it.
 */
import {
  EMPTY,
  failure,
  invariant,
  memberId,
  SkeinError,
  text,
  toHex,
  utf8,
  type MemberId,
} from '../../platform/base/index.ts'
import type { Identity } from '../../cluster/member/index.ts'
import { ARCHIVE_INVENTORY, ARCHIVE_MANIFEST, ARCHIVE_RECORD } from '../../protocol/wire/index.ts'
import type { ArchivedChunk, ArchiveManifest, ArchiveRecord, ArchiveState } from '../../protocol/wire/index.ts'
import type { Result } from '../../platform/base/index.ts'
import type { TargetFiles } from './target-files.ts'
import { inOrder, inParallel } from './waits.ts'

/** A position in the chain of records. */
export type Head = { readonly number: number; readonly checksum: number; readonly state: ArchiveState }
export type StoredRecord = ArchiveRecord & Head
export type NewRecord = Omit<ArchiveRecord, 'previous'>
export type ImageName = { readonly number: number; readonly atMs: number }
/** The last record that can be read, and why a later one cannot. */
export type End = { readonly head: Head; readonly damage: SkeinError | undefined }
export type LeftRequest = { readonly owner: string; readonly requester: string }
export type Folder = 'images' | 'pieces' | 'chunks' | 'log'
export type Listed = { readonly name: string; readonly label: number; readonly sizeBytes: number }

/** The fields of a record that has no cuts. */
export const NO_CONTENT: Omit<NewRecord, 'type' | 'writer' | 'state'> = {
  holes: [],
  cuts: [],
  files: undefined,
  spilled: [],
  entries: EMPTY,
}
/** What one more request costs a restore, in bytes of an image. */
export const REQUEST_BYTES: number = 32 * 1024
/** A blob generation, a placement group, and a chunk of a blob. */
export const CHUNK_PATH: RegExp = /^[\w-]+\/[0-9a-f]{2}\/[0-9a-f]{32}-\d{1,9}$/

const DIGITS = 12
const FOLDER_DIGITS = 9
const NAMES: Readonly<Record<Folder, RegExp>> = {
  images: /^\d{12}-\d+$/,
  pieces: /^\d{12}-[0-9a-f]+-\d+$/,
  chunks: /^\d{12}-[\w.-]+$/,
  log: /^\d{9}\/\d{3}$/,
}
/** In the order in which they are deleted. */
const FOLDERS: readonly Folder[] = ['images', 'pieces', 'chunks', 'log']
const PARALLEL_READS = 32
const PARALLEL_DELETES = 8
const MAX_DAMAGED_RECORDS = 100

const labelText = (label: number): string => String(label).padStart(DIGITS, '0')
const recordText = (number: number): string =>
  `${labelText(number).slice(0, FOLDER_DIGITS)}/${labelText(number).slice(FOLDER_DIGITS)}`

/** The instance tells apart directories that have had one member id. A restore keeps it. */
export const archiveNameOf = ({ member, instance }: Identity): string =>
  `${member.toString(16)}-${toHex(instance.subarray(0, 4))}`

/** Unlike a lost or locked data directory, which has the same codes, this is about who may write the archive. */
export function refuseWriter(code: 'data-in-use' | 'wrong-instance', message: string, hint: string): never {
  throw new SkeinError({ ...failure(code, message, { isArchive: true }), hint })
}

export const isDamage = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && error.code === 'backup-damaged'

export function unlessDamaged(error: unknown): undefined {
  if (!isDamage(error)) throw error
  return undefined
}

export const pieceName = (label: number, writer: string, count: number): string =>
  `${labelText(label)}-${writer}-${count}`
export const chunkOf = ({ label, name }: Listed): ArchivedChunk => ({
  label,
  path: name.slice(DIGITS + 1).replaceAll('.', '/'),
})
export const imageName = ({ number, atMs }: ImageName): string => `${labelText(number)}-${atMs}`

export class ServerArchive {
  readonly files: TargetFiles
  readonly name: string

  constructor(files: TargetFiles, name: string) {
    this.files = files
    this.name = name
  }

  get member(): MemberId {
    return memberId(BigInt(`0x${this.name.slice(0, this.name.indexOf('-'))}`))
  }

  pathOf(folder: Folder, name: string): string {
    const path = `servers/${this.name}/${folder}/${name}`
    // Records and manifests name pieces and chunks, and must not reach outside the archive.
    return name === '' || NAMES[folder].test(name) ? path : this.files.damaged(path, 'is no name of an archive')
  }

  pathOfChunk({ label, path }: ArchivedChunk): string {
    return this.pathOf('chunks', `${labelText(label)}-${path.replaceAll('/', '.')}`)
  }

  /** The files whose label is at least `from`, in order. Foreign ones are left out. */
  async list(folder: Folder, from: number = 0, limit?: number): Promise<readonly Listed[]> {
    const prefix = this.pathOf(folder, '')
    const before = folder === 'log' ? recordText(from - 1) : labelText(from)
    const range = { ...(from > 0 && { after: prefix + before }), ...(limit !== undefined && { limit }) }
    return (await this.files.list(prefix, range)).flatMap((stored) => {
      const name = stored.name.slice(prefix.length)
      const label = Number(name.replace('/', '').slice(0, DIGITS))
      return NAMES[folder].test(name) ? [{ name, label, sizeBytes: stored.sizeBytes }] : []
    })
  }

  async delete(folder: Folder, names: readonly string[]): Promise<void> {
    await inParallel(names, PARALLEL_DELETES, async (name) => this.files.delete(this.pathOf(folder, name)))
  }

  async removeUnfinished(): Promise<void> {
    await this.files.removeUnfinished(FOLDERS.map((folder) => this.pathOf(folder, '').slice(0, -1)))
  }

  async deleteAll(): Promise<void> {
    await this.removeRequest()
    for (const folder of FOLDERS) {
      const names = (await this.list(folder)).map(({ name }) => name)
      await this.delete(folder, names)
    }
  }

  /** The complete images, oldest first. */
  async images(): Promise<readonly ImageName[]> {
    const listed = await this.list('images')
    return listed.map(({ name, label }) => ({ number: label, atMs: Number(name.slice(DIGITS + 1)) }))
  }

  async manifest(image: ImageName): Promise<ArchiveManifest> {
    const path = this.pathOf('images', imageName(image))
    return this.#decoded(path, ARCHIVE_MANIFEST.decode(await this.files.getExisting(path)))
  }

  async putManifest(number: number, manifest: ArchiveManifest): Promise<ImageName> {
    const image = { number, atMs: manifest.state.atMs }
    await this.files.put(this.pathOf('images', imageName(image)), ARCHIVE_MANIFEST.encode(manifest))
    return image
  }

  async piece(name: string): Promise<Uint8Array> {
    return this.files.getExisting(this.pathOf('pieces', name))
  }

  /** The label of each chunk in these pieces, by its path. */
  async inventory(pieces: readonly string[]): Promise<Map<string, number>> {
    const chunks = new Map<string, number>()
    for (const name of pieces) {
      const listed = this.#decoded(this.pathOf('pieces', name), ARCHIVE_INVENTORY.decode(await this.piece(name)))
      for (const { path, label } of listed) chunks.set(path, label)
    }
    return chunks
  }

  async record(number: number): Promise<StoredRecord | undefined> {
    const bytes = await this.files.get(this.#pathOfRecord(number))
    return bytes && this.#recordOf(number, bytes)
  }

  async needRecord(number: number): Promise<StoredRecord> {
    return this.#recordOf(number, await this.files.getExisting(this.#pathOfRecord(number)))
  }

  /** Looks for a record that another server may write at any time. NFS would cache "no such file" for up to a minute. */
  async poll(number: number): Promise<StoredRecord | undefined> {
    if (!this.files.isDirectory) return this.record(number)
    const [next] = await this.list('log', number, 1)
    return next?.label === number ? this.needRecord(number) : undefined
  }

  /** The last record. A listing finds it, because reading until the first 404 would stop at a lost one. */
  async head(images: readonly ImageName[]): Promise<StoredRecord | undefined> {
    const newest = images.at(-1)?.number ?? 0
    const last = (await this.list('log', newest)).at(-1)?.label ?? newest
    return last === 0 ? undefined : this.needRecord(last)
  }

  /** Whether a record is missing after the number `start`, up to `last`. */
  async lacksRecords(start: number, last: number): Promise<boolean> {
    if (last <= start) return false
    const listed = new Set((await this.list('log', start + 1, last - start)).map(({ label }) => label))
    for (let number = start + 1; number <= last; number++)
      // A listing may lag behind the writes.
      if (!listed.has(number) && (await this.record(number)) === undefined) return true
    return false
  }

  async lacksPieces(names: readonly string[]): Promise<boolean> {
    const [first] = names.toSorted()
    if (first === undefined) return false
    const listed = new Set((await this.list('pieces', Number(first.slice(0, DIGITS)))).map(({ name }) => name))
    for (const name of names)
      if (!listed.has(name) && (await this.files.getPlain(this.pathOf('pieces', name))) === undefined) return true
    return false
  }

  /** Like `head`, for a reader, to which the moments before a damaged record are still of use. It starts at `from`. */
  async end(image: ImageName, from: number = image.number): Promise<End> {
    const listed = (await this.list('log', from)).slice(-MAX_DAMAGED_RECORDS).map(({ label }) => label)
    let damage: SkeinError | undefined
    for (const number of listed.length > 0 ? listed.toReversed() : [from])
      try {
        return { head: await this.needRecord(number), damage }
      } catch (error) {
        if (!isDamage(error)) throw error
        damage = error
      }
    const { record, state } = await this.manifest(image)
    return { head: { number: image.number, checksum: record, state }, damage }
  }

  /** Yields the records after `start` up to the number `last`, and checks that each continues the one before. */
  async *recordsAfter(start: Omit<Head, 'state'>, last: number): AsyncGenerator<StoredRecord> {
    const numbers = Array.from({ length: last - start.number }, (_, at) => start.number + 1 + at)
    let previous = start.checksum
    // Only its successor shows whether a record counts: it may be a filler, or have overwritten one.
    let undecided: StoredRecord | undefined
    const read = async (number: number): Promise<StoredRecord | SkeinError> =>
      this.needRecord(number).catch((error: unknown) => {
        if (isDamage(error)) return error
        throw error
      })
    for await (const record of inOrder(numbers, PARALLEL_READS, read)) {
      if (record instanceof SkeinError) {
        // A restore to an earlier time may end with it.
        if (undecided !== undefined && undecided.type !== 'filler') yield undecided
        throw record
      }
      if (record.previous === undecided?.checksum) {
        yield undecided
        previous = undecided.checksum
      }
      if (record.previous !== previous)
        this.files.damaged(this.pathOf('log', recordText(record.number)), 'does not continue the record before it')
      undecided = record
    }
    if (undecided !== undefined) yield undecided
  }

  /** Creates the record after `head`. Resolves with whichever record has that number, which may be another writer's. */
  async append(head: Omit<Head, 'state'>, record: NewRecord): Promise<StoredRecord> {
    const number = head.number + 1
    invariant(record.state.lastBreak <= number || record.state.logs.length === 0, 'break-is-in-the-past')
    const path = this.#pathOfRecord(number)
    const linked = { ...record, previous: head.checksum }
    const bytes = ARCHIVE_RECORD.encode(linked)
    const isCreated = await this.files.put(path, bytes, 'new')
    return isCreated ? { ...linked, number, checksum: this.files.checksumOf(path, bytes) } : this.needRecord(number)
  }

  /**
   * Like `append`, for a process's first record. Its predecessor's last request may still be on its way, and without
   * conditional writes would overwrite the next number. So that number then gets a filler, which the chain bypasses.
   */
  async appendFirst(head: Head, record: NewRecord): Promise<StoredRecord> {
    if (!this.files.of.isSingleWriter) return this.append(head, record)
    const filler = await this.append(head, { ...NO_CONTENT, type: 'filler', writer: record.writer, state: head.state })
    if (filler.writer !== record.writer) return filler
    return this.append({ number: filler.number, checksum: head.checksum }, record)
  }

  /** Whether a new record is outside the chain. Its number was then free only because a later image let it be pruned. */
  async isStray({ number, checksum }: Omit<Head, 'state'>): Promise<boolean> {
    const newest = (await this.images()).at(-1)?.number ?? 0
    return newest > number && (await this.record(number + 1))?.previous !== checksum
  }

  /** An owner that writes without a pause takes each number before a requester can learn that it is free. */
  async leaveRequest({ owner, requester }: LeftRequest): Promise<void> {
    await this.files.put(this.#requestPath, utf8(`${owner} ${requester}`))
  }

  async leftRequest(): Promise<LeftRequest | undefined> {
    const bytes = await this.files.get(this.#requestPath).catch(unlessDamaged)
    const [owner, requester] = text(bytes ?? EMPTY).split(' ')
    return owner === undefined || requester === undefined ? undefined : { owner, requester }
  }

  async removeRequest(): Promise<void> {
    await this.files.delete(this.#requestPath)
  }

  get #requestPath(): string {
    return `servers/${this.name}/request`
  }

  #pathOfRecord(number: number): string {
    return this.pathOf('log', recordText(number))
  }

  #recordOf(number: number, bytes: Uint8Array): StoredRecord {
    const path = this.#pathOfRecord(number)
    return {
      ...this.#decoded(path, ARCHIVE_RECORD.decode(bytes)),
      number,
      checksum: this.files.checksumOf(path, bytes),
    }
  }

  #decoded<T>(path: string, result: Result<T>): T {
    return result.ok ? result.value : this.files.damaged(path, `is malformed: ${result.error.message}`)
  }
}
