/** Tracks why the archive needs an image, and keeps the reasons that a restart could not find again. */
import type { GroupId } from '../../platform/base/index.ts'
import type { ArchivedLog } from '../../protocol/wire/index.ts'
import type { LocalState, LocalStateFile } from './local-state.ts'
import type { LogTap } from './log-tap.ts'

/** How many breaks and erasures an image's cut follows. */
export type ImageMark = { readonly breaks: number; readonly erasures: number }

export type NeedsHost = {
  readonly local: LocalStateFile
  readonly tap: LogTap
  /** The monotonic time of the oldest unarchived write, or now. */
  readonly oldestMs: () => number
  readonly onChange: () => void
}

export class Needs {
  /** Whether the next record cannot continue the archive's logs, and must start with an image. */
  isBroken: boolean = false
  /** Since when writes have lacked an image to build on. */
  unrestorableSinceMs: number | undefined
  readonly #host: NeedsHost
  #breaks = 0
  #erasures = 0
  #merges = 0

  constructor(host: NeedsHost) {
    this.#host = host
  }

  get isMerging(): boolean {
    return this.#merges > 0
  }

  noteBreak(): void {
    const { tap, oldestMs, onChange } = this.#host
    this.isBroken = true
    this.#breaks++
    this.unrestorableSinceMs ??= oldestMs()
    tap.retainAfter(() => Infinity)
    onChange()
  }

  /** After a crash the logs would look continuous, so the caller waits until `saveMerge` has succeeded. */
  beginMerge(): () => void {
    this.#merges++
    this.noteBreak()
    return () => {
      this.#merges--
      this.noteBreak()
    }
  }

  async saveMerge(): Promise<void> {
    return this.#host.local.change({ needsBreak: true })
  }

  async noteErasure(): Promise<void> {
    this.#erasures++
    const saved = this.#host.local.change({ needsImage: true })
    this.#host.onChange()
    return saved
  }

  /** Call it in the turn of the image's cut, whose logs the later records continue. */
  beginImage(logs: ReadonlyMap<GroupId, ArchivedLog>): ImageMark {
    if (this.isBroken) this.#host.tap.retainAfter((group) => logs.get(group)?.index ?? 0)
    this.isBroken = false
    return { breaks: this.#breaks, erasures: this.#erasures }
  }

  onImageRecorded({ breaks }: ImageMark): void {
    if (breaks === this.#breaks) this.#clear('needsBreak')
  }

  onImageSent({ erasures }: ImageMark, followsLastBreak: boolean): void {
    if (erasures === this.#erasures) this.#clear('needsImage')
    if (followsLastBreak && !this.isBroken) this.unrestorableSinceMs = undefined
  }

  /** If that is not saved, the next process sends an image for nothing. */
  #clear(reason: keyof LocalState & `needs${string}`): void {
    const { local } = this.#host
    if (local.current[reason] === true) local.change({ [reason]: false }).catch(() => undefined)
  }
}
