/** A connected writer's background work: it prunes the archive, and sends again what the target has lost. */
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'
import { REFUSALS } from './connect.ts'
import type { LocalChunks } from './local-chunks.ts'
import { isMarked, registerMember, useMark } from './mark.ts'
import type { Needs } from './needs.ts'
import type { RecordLog } from './record-log.ts'
import type { RecordSender } from './record-sender.ts'
import { unlessDamaged, type ServerArchive } from './server-archive.ts'
import type { Uploader } from './uploader.ts'
import { failureOf, inParallel, Wakeup } from './waits.ts'
import type { WriterHost } from './writer-types.ts'

const MAX_PRUNE_EVERY_MS = 3_600_000
const CHECK_EVERY_MS = 60_000
const PARALLEL_READS = 8
const NAMES_PER_PAGE = 1_000
const MARK = 'the mark'

export type UpkeepHost = Pick<WriterHost, 'world' | 'settings' | 'target' | 'local' | 'warn'> & {
  readonly archive: ServerArchive
  readonly store: string
  /** That of a directory, when the writer connected. */
  readonly device: number | undefined
  readonly chunks: LocalChunks
  readonly needs: Needs
  readonly records: RecordLog
  readonly sender: RecordSender
  readonly uploader: Uploader
  readonly progress: Wakeup
  readonly isStopped: () => boolean
  /** `repair` is due. */
  readonly onLoss: () => void
  readonly onMarked: () => void
  readonly onUnrepairable: (reason: Failure) => void
}

export class Upkeep {
  /** How often a check has failed. What was archived before the last time may not be restorable. */
  losses: number = 0
  readonly #host: UpkeepHost
  readonly #pruning: Wakeup
  /** Each `flush` needs a check that began after its upload. Concurrent calls share one. */
  readonly #checks = { requested: 0, passed: 0 }
  /** What the target has lost, until `repair` has dealt with it. */
  #lost: string | undefined
  #listedAllMs = -Infinity

  constructor(host: UpkeepHost) {
    this.#host = host
    this.#pruning = new Wakeup(host.world)
  }

  get needsRepair(): boolean {
    return this.#lost !== undefined
  }

  /** Ends the pause between two prunes. */
  wake(): void {
    this.#pruning.notify()
  }

  /** Returns whether a check that begins from now on has passed. */
  requestCheck(): () => boolean {
    const check = ++this.#checks.requested
    this.#host.progress.notify()
    return () => this.#checks.passed >= check
  }

  /** Nothing is deleted while a restore of the newest moment would fail. */
  async prune(): Promise<void> {
    const { settings, target, uploader, warn, isStopped } = this.#host
    const everyMs = Math.min(MAX_PRUNE_EVERY_MS, settings.keepMs / 2)
    const { images } = uploader.counts
    try {
      const lost = (await this.#lostFile('all')) ?? (await this.#lostChunk())
      if (this.#passes(lost)) await uploader.prune()
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (!isStopped())
        warn('backup-incomplete', `cannot prune ${target.location}, which keeps expired data: ${error.message}`)
    }
    return images === uploader.counts.images && !isStopped() ? this.#pruning.wait(everyMs) : undefined
  }

  /** A target that was emptied or unmounted still accepts records, from which nothing can be restored. */
  async check(): Promise<void> {
    const { chunks, uploader, progress, isStopped } = this.#host
    const { records } = uploader.counts
    const isRequested = (): boolean => this.#checks.requested > this.#checks.passed
    await progress.until(() => isStopped() || (isRequested() && !this.needsRepair), CHECK_EVERY_MS)
    if (!isRequested()) await chunks.retryUnreadable()
    if (!isRequested() && uploader.counts.records === records) return
    const { requested } = this.#checks
    if (this.#passes(await this.#lostFile(this.#affordableDepth()))) this.#checks.passed = requested
    progress.notify()
  }

  async checkChunks(): Promise<void> {
    this.#passes(await this.#lostChunk())
  }

  /** The data directory may be deleted next. Listing all chunks would take longer than a stop has. */
  async passesLastCheck(): Promise<boolean> {
    return this.#passes(await this.#lostFile('all'))
  }

  /** Call it between two records. */
  async repair(): Promise<void> {
    const { archive, store, device, local, needs, records, sender, target, warn, onMarked, onUnrepairable } = this.#host
    const loss = `${this.#lost} has vanished from ${target.location}`
    // What is below an unmounted directory is no backup.
    if ((await archive.files.device()) !== device)
      return onUnrepairable({
        ...failure('backup-damaged', `${loss}, which is now on another device`),
        hint: 'Mount the target again. Then restart the server, which sends what is missing.',
      })
    await records.requireLast()
    const lost = await this.#lostFile('all')
    // After a crash, the next process must not trust what it finds.
    if (lost !== undefined) await local.change({ needsBreak: true })
    if (lost === MARK) {
      try {
        await useMark(archive, store, false)
      } catch (error) {
        if (!(error instanceof SkeinError) || !REFUSALS.includes(error.code)) throw error
        return onUnrepairable(failureOf(error))
      }
      await registerMember(archive)
      onMarked()
    }
    for (const path of await this.#lostChunks()) sender.sendAgain(path)
    if (lost !== undefined) needs.noteBreak()
    this.#lost = undefined
    return warn('backup-incomplete', `${loss}, so this server sends it again. Let no lifecycle rule expire its files`)
  }

  #passes(lost: string | undefined): boolean {
    if (lost !== undefined && this.#lost === undefined) {
      this.#lost = lost
      this.losses++
      this.#host.onLoss()
    }
    return this.#lost === undefined
  }

  /** A listing of one page is always affordable. A longer one gets a request a minute, since providers bill each. */
  #affordableDepth(): 'oldest' | 'all' {
    const { world, records, uploader } = this.#host
    const pages = Math.ceil((records.head.number - (uploader.lastImage?.number ?? 0)) / NAMES_PER_PAGE)
    const nowMs = world.clock.monotonicMs()
    if (pages > 1 && nowMs - this.#listedAllMs < pages * CHECK_EVERY_MS) return 'oldest'
    this.#listedAllMs = nowMs
    return 'all'
  }

  /** What a restore of the newest moment needs, besides chunks, and the target lacks. */
  async #lostFile(depth: 'oldest' | 'all'): Promise<string | undefined> {
    const { archive, records, sender, uploader } = this.#host
    const image = uploader.isRestorable ? uploader.lastImage : undefined
    const [last, spilled] = [records.head.number, sender.piecesAfter(image?.number ?? 0)]
    const [hasMark, manifest] = await Promise.all([
      isMarked(archive),
      image && archive.manifest(image).catch(unlessDamaged),
    ])
    if (!hasMark) return MARK
    if (image === undefined) return undefined
    const [lacksRecords, lacksPieces] = await Promise.all([
      depth === 'all' && archive.lacksRecords(image.number, last),
      depth === 'all' && manifest && archive.lacksPieces([...manifest.pieces, ...manifest.inventory, ...spilled]),
    ])
    const lost = !manifest ? 'the newest image' : lacksRecords ? 'a record' : lacksPieces ? 'a piece' : undefined
    // A prune may have deleted it since.
    return lost !== undefined && uploader.lastImage !== image ? this.#lostFile(depth) : lost
  }

  async #lostChunk(): Promise<string | undefined> {
    return (await this.#lostChunks()).length > 0 ? 'a chunk' : undefined
  }

  async #lostChunks(): Promise<readonly string[]> {
    const { archive, sender } = this.#host
    const unlisted = new Map(sender.sentChunks().map((chunk) => [archive.pathOfChunk(chunk), chunk]))
    if (unlisted.size === 0) return []
    for (const { name } of await archive.list('chunks')) unlisted.delete(archive.pathOf('chunks', name))
    const lost: string[] = []
    await inParallel(unlisted, PARALLEL_READS, async ([name, chunk]) => {
      // A listing may lag behind the writes.
      if ((await archive.files.getPlain(name)) === undefined && sender.isLive(chunk)) lost.push(chunk.path)
    })
    return lost
  }
}
