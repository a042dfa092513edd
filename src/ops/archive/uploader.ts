/** Decides what a connected archive gets next: a record, a break, an image or a prune. */
import type { ArchiveSource } from '../../cluster/member/index.ts'
import { invariant, refuse, SkeinError } from '../../platform/base/index.ts'
import type { AckGate } from './ack-gate.ts'
import type { Cutter } from './cutter.ts'
import { ImageUpload, type Image } from './image.ts'
import type { LocalChunks } from './local-chunks.ts'
import type { LocalStateFile } from './local-state.ts'
import type { LogTap } from './log-tap.ts'
import type { Needs } from './needs.ts'
import type { Cut } from './pending-cuts.ts'
import { prune, pruneMembers } from './prune.ts'
import { receiptFor } from './receipt.ts'
import type { RecordLog } from './record-log.ts'
import type { RecordSender } from './record-sender.ts'
import { NO_CONTENT, type ServerArchive } from './server-archive.ts'
import type { ArchiveSettings } from './settings.ts'
import { sleep } from './waits.ts'

/** A record ends at the last cut within these limits, so that a backlog reaches the archive in steps. */
const RECORD_BYTES = 8 * 1024 * 1024
const RECORD_CHUNKS = 64
const IMAGE_RETRY_MS = 10_000
/** An image waits this long for the entries that the gate has released to be applied. */
const APPLY_WAIT = { pollMs: 2, totalMs: 1_000 } as const

export type UploaderHost = {
  readonly settings: ArchiveSettings
  readonly archive: ServerArchive
  readonly source: ArchiveSource
  readonly local: LocalStateFile
  readonly tap: LogTap
  readonly chunks: LocalChunks
  readonly cutter: Cutter
  readonly gate: AckGate
  readonly needs: Needs
  readonly records: RecordLog
  readonly sender: RecordSender
  readonly nextCount: () => number
  readonly maxLogBytes: () => number
  /** Runs work beside the records. Its failure is reported. */
  readonly inBackground: (work: Promise<void>) => void
  readonly onProgress: () => void
  readonly onImage: () => void
}

export class Uploader {
  /** The serial of the last archived cut. */
  archivedSerial: number = 0
  readonly counts: { records: number; images: number; breaks: number } = { records: 0, images: 0, breaks: 0 }
  readonly #host: UploaderHost
  #image: Image | undefined
  #upload: ImageUpload | undefined
  #sending: readonly Cut[] = []
  #sentMs = -Infinity
  #sentBytes = 0
  #imageNotBeforeMs = 0
  /** The number of the last record with cuts. */
  #lastChange = 0
  /** The feature level at the last cut of held appends. */
  #cutLevel = 0

  constructor(host: UploaderHost, image: Image | undefined) {
    this.#host = host
    this.#image = image
  }

  /** Whether a restore would reach the last archived cut. */
  get isRestorable(): boolean {
    return this.#host.needs.unrestorableSinceMs === undefined
  }

  get isIdle(): boolean {
    const { pending } = this.#host.cutter
    return this.#sending.length === 0 && pending.sinceMs === undefined && this.isRestorable && !this.#isImageOutdated()
  }

  /** The monotonic time of the oldest write in the record that is being sent. */
  get sendingSinceMs(): number | undefined {
    return this.#sending[0]?.sinceMs
  }

  get lastImage(): Image | undefined {
    return this.#image
  }

  /** Gives up a running image, whose snapshot makes the database grow. */
  releaseSnapshot(): void {
    this.#upload?.release()
  }

  /** Sends what is due. Resolves with the time until that is next the case, unless something changes. */
  async step(isUrgent: boolean, isStopping: boolean, isClosing: boolean): Promise<number> {
    const { cutter, gate } = this.#host
    if (gate.isReleasing) await new Promise<void>((resolve) => this.#host.archive.files.world.endOfTurn(resolve))
    if (cutter.serial === 0) return Infinity
    // Only an image can end an unrestorable state, and it could not wait for entries that only its end releases.
    const cutInMs = this.isRestorable && !isClosing ? gate.cutInMs() : Infinity
    const cutsHeld = cutInMs === 0 || (cutInMs < Infinity && cutter.pending.sinceMs !== undefined)
    const waitMs = await this.#sendDue(isUrgent || gate.isHolding, isStopping, cutsHeld)
    return cutsHeld ? waitMs : Math.min(waitMs, cutInMs)
  }

  async #sendDue(isUrgent: boolean, isStopping: boolean, cutsHeld: boolean): Promise<number> {
    const { cutter, gate, needs, settings, tap, maxLogBytes } = this.#host
    const nowMs = this.#nowMs()
    // The record of a raise goes first. By its end the identity file, which the image takes, has the new level too.
    const isRaiseHeld = cutsHeld && this.#cutLevel < this.#host.source.identity().level
    const wantsImage =
      !this.isRestorable || (this.#isImageOutdated() && !isRaiseHeld) || (!isStopping && this.#isImageDue())
    if (wantsImage && this.#upload === undefined && !needs.isMerging) {
      const waitMs =
        Math.max(this.#imageNotBeforeMs, needs.isBroken && !isStopping ? this.#sentMs + settings.intervalMs : 0) - nowMs
      if (waitMs <= 0) return this.#beginImage().then(() => 0)
      if (needs.isBroken || (cutter.pending.sinceMs === undefined && !cutsHeld)) return waitMs
    }
    if (cutsHeld && cutter.take('durable')) {
      gate.onCut(cutter.serial)
      this.#cutLevel = this.#host.source.identity().level
    }
    if (needs.isBroken || cutter.pending.sinceMs === undefined) return Infinity
    const hasBacklog = tap.appendedBytes - this.#sentBytes > Math.min(RECORD_BYTES, maxLogBytes() / 4)
    const waitMs = isUrgent || hasBacklog ? 0 : this.#sentMs + settings.intervalMs - nowMs
    if (waitMs > 0) return waitMs
    cutter.take()
    await this.#send(this.#cutsOfOneRecord(), false)
    return 0
  }

  async prune(): Promise<void> {
    const { archive, settings, source, sender } = this.#host
    const sinceMs = archive.files.world.clock.wallMs() - settings.keepMs
    const images = await archive.images()
    await prune(archive, images, sinceMs, (chunk) => sender.isLive(chunk))
    await pruneMembers(archive, sinceMs, (member) => source.isRemoved(member))
  }

  #nowMs(): number {
    return this.#host.archive.files.world.clock.monotonicMs()
  }

  /** After a raise, the previous release would take the archive on the word of the old image, and then fail to start. */
  #isImageOutdated(): boolean {
    return this.#image !== undefined && this.#image.level < this.#host.source.identity().level
  }

  /** Images bound the time of a restore. The age does so for deleted data, which leaves with the image before it. */
  #isImageDue(): boolean {
    const { archive, local, records, settings } = this.#host
    if (this.#image === undefined || local.current.needsImage === true) return true
    const { number, atMs, sizeBytes, replayBytes } = this.#image
    const isOld = this.#lastChange > number && atMs < archive.files.world.clock.wallMs() - settings.keepMs
    return isOld || records.head.state.replayBytes - replayBytes > Math.max(sizeBytes, settings.minImageBytes)
  }

  #cutsOfOneRecord(): number {
    const { cuts } = this.#host.cutter.pending
    let chunks = 0
    const tooMany = cuts.findIndex((cut) => {
      chunks += cut.chunks.size
      return chunks > RECORD_CHUNKS || cut.appendedBytes - this.#sentBytes > RECORD_BYTES
    })
    return tooMany < 0 ? cuts.length : Math.max(1, tooMany)
  }

  /** Resolves with whether the cuts are archived. */
  async #send(count: number, isBreak: boolean): Promise<boolean> {
    const { cutter, sender, needs, tap, chunks, records, onProgress } = this.#host
    const cuts = (this.#sending = cutter.pending.take(count))
    const last = cuts.at(-1)
    if (last === undefined) return false
    const isComplete = cutter.pending.cuts.length === 0
    const startMs = this.#nowMs()
    let outcome: Awaited<ReturnType<RecordSender['send']>> | undefined
    try {
      outcome = await sender.send(cuts, isBreak)
    } finally {
      this.#sending = []
      if (outcome !== 'sent') cutter.pending.putBack(cuts)
    }
    if (outcome === 'broken') needs.noteBreak()
    if (outcome === 'incomplete') cutter.pending.dropNeeding(sender)
    if (outcome !== 'sent') return false
    if (isComplete) this.#sentMs = startMs
    this.#sentBytes = last.appendedBytes
    this.#lastChange = records.head.number
    this.archivedSerial = last.serial
    this.counts.records++
    if (!needs.isBroken) tap.retainAfter((group) => sender.archivedIndex(group))
    chunks.release((path) => cutter.pending.adds(path))
    onProgress()
    return true
  }

  /**
   * An image has only what is applied. That must be all that was acknowledged, and without a break all that was cut.
   * Resolves with whether it is so in this turn.
   */
  async #awaitApplied(): Promise<boolean> {
    const { archive, source, tap, cutter, gate, needs } = this.#host
    if (!gate.awaitsArchive && !cutter.isAhead) return true
    if (!needs.isBroken && cutter.isAhead) await this.#send(cutter.pending.cuts.length, false)
    const isApplied = (): boolean =>
      (needs.isBroken || !cutter.isAhead) &&
      source
        .replicas()
        .every(({ group }) => source.engine.appliedIndex(group) >= (tap.ends.get(group)?.acknowledged ?? 0))
    for (
      const endMs = this.#nowMs() + APPLY_WAIT.totalMs;
      !isApplied();
      await sleep(archive.files.world, APPLY_WAIT.pollMs)
    )
      if (this.#nowMs() > endMs) return false
    return true
  }

  /** Ends a record at the cut of a new snapshot, and starts the upload of that. */
  async #beginImage(): Promise<void> {
    const { archive, source, local, cutter, sender, needs, nextCount, inBackground } = this.#host
    // An image keeps its own record, which must not have the entries of erased values.
    if (local.current.needsImage === true && !needs.isBroken && cutter.take())
      await this.#send(cutter.pending.cuts.length, false)
    // Objects may take hours, during which no snapshot should be open.
    if (needs.isBroken) cutter.pending.collapse()
    const backlog = cutter.pending.cuts.slice()
    if (backlog.reduce((sum, { chunks }) => sum + chunks.size, 0) > 0) await sender.uploadChunks(backlog)
    archive.files.throwIfClosed()
    this.#imageNotBeforeMs = this.#nowMs() + (this.isRestorable ? IMAGE_RETRY_MS : 0)
    if (!(await this.#awaitApplied()) || needs.isMerging) return
    const isBreak = needs.isBroken
    this.#imageNotBeforeMs = this.#nowMs() + IMAGE_RETRY_MS
    if (source.isDiskFull()) refuse('disk-full', 'cannot take an image: the disk is full')
    cutter.take('applied')
    if (isBreak) this.#host.gate.onBreak()
    // A member that has restarted may not have replayed what is archived.
    if (!isBreak && Array.from(cutter.logs).some(([group, { index }]) => index < sender.archivedIndex(group))) return
    if (isBreak) cutter.pending.collapse()
    else cutter.pending.dropNeeding(sender)
    const snapshot = source.engine.openSnapshot()
    if (!snapshot.ok) throw new SkeinError(snapshot.error)
    const upload = (this.#upload = new ImageUpload(archive, snapshot.value, nextCount))
    const mark = needs.beginImage(cutter.logs)
    const serial = cutter.serial
    try {
      await this.#send(cutter.pending.cuts.length, isBreak)
    } finally {
      const isSent = this.archivedSerial === serial
      if (isSent) needs.onImageRecorded(mark)
      else {
        upload.release()
        this.#upload = undefined
        this.#imageNotBeforeMs = 0
        if (isBreak) needs.noteBreak()
      }
    }
    if (this.#upload === undefined) return
    if (isBreak) this.counts.breaks++
    inBackground(this.#sendImage(upload, mark))
  }

  async #sendImage(upload: ImageUpload, mark: ReturnType<Needs['beginImage']>): Promise<void> {
    const { sender, needs, records, onProgress, onImage } = this.#host
    try {
      const image = await upload.send(sender.imageContent())
      invariant(image.number >= (this.#image?.number ?? 0), 'images-are-in-order')
      if (!this.isRestorable)
        await records.append((_, { state }) => ({ ...NO_CONTENT, state, files: receiptFor(image) }))
      this.#image = image
      // The identity file may lag behind a raise for as long as it cannot be saved.
      if (!this.#isImageOutdated()) this.#imageNotBeforeMs = 0
      this.counts.images++
      needs.onImageSent(mark, this.#image.number >= records.head.state.lastBreak)
      onImage()
    } finally {
      this.#upload = undefined
      onProgress()
    }
  }
}
