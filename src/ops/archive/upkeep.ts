/** A connected writer's background work: it prunes the archive, and checks that the target still has it. */
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { LocalChunks } from './local-chunks.ts'
import { isMarked } from './mark.ts'
import type { ServerArchive } from './server-archive.ts'
import type { Uploader } from './uploader.ts'
import { Wakeup } from './waits.ts'
import type { WriterHost } from './writer-types.ts'

const MAX_PRUNE_EVERY_MS = 3_600_000
const CHECK_MARK_EVERY_MS = 60_000

export type UpkeepHost = Pick<WriterHost, 'world' | 'settings' | 'target' | 'warn'> & {
  readonly chunks: LocalChunks
  readonly progress: Wakeup
  readonly isStopped: () => boolean
  readonly onLost: (reason: Failure) => void
}

export class Upkeep {
  readonly #host: UpkeepHost
  readonly #pruning: Wakeup
  /** Each `flush` needs a check of the mark that began after its upload. Concurrent calls share one. */
  readonly #markChecks = { requested: 0, passed: 0 }

  constructor(host: UpkeepHost) {
    this.#host = host
    this.#pruning = new Wakeup(host.world)
  }

  /** Ends the pause between two prunes. */
  wake(): void {
    this.#pruning.notify()
  }

  /** Returns whether a check that begins from now on has passed. */
  requestMarkCheck(): () => boolean {
    const check = ++this.#markChecks.requested
    this.#host.progress.notify()
    return () => this.#markChecks.passed >= check
  }

  async prune(uploader: Uploader): Promise<void> {
    const { settings, target, warn, isStopped } = this.#host
    const everyMs = Math.min(MAX_PRUNE_EVERY_MS, settings.keepMs / 2)
    const { images } = uploader.counts
    const lost = await uploader.prune().catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
      if (!isStopped())
        warn('backup-incomplete', `cannot prune ${target.location}, which keeps expired data: ${error.message}`)
      return undefined
    })
    if (lost !== undefined) return this.#onLost(lost)
    return images === uploader.counts.images && !isStopped() ? this.#pruning.wait(everyMs) : undefined
  }

  /** A target that was emptied or unmounted still accepts records, from which nothing can be restored. */
  async checkMark(archive: ServerArchive, uploader: Uploader): Promise<void> {
    const { progress, isStopped } = this.#host
    const { records } = uploader.counts
    const isRequested = (): boolean => this.#markChecks.requested > this.#markChecks.passed
    await progress.until(() => isStopped() || isRequested(), CHECK_MARK_EVERY_MS)
    if (!isRequested()) await this.#host.chunks.retryUnreadable()
    if (!isRequested() && uploader.counts.records === records) return
    const { requested } = this.#markChecks
    if (!(await isMarked(archive))) return this.#onLost('the mark')
    this.#markChecks.passed = requested
    return progress.notify()
  }

  #onLost(what: string): void {
    this.#host.onLost({
      ...failure('backup-damaged', `${what} has vanished from ${this.#host.target.location}`),
      hint: 'Check that the target is mounted, and that no lifecycle rule expires its files. Then restart the server, which sends what is missing.',
    })
  }
}
