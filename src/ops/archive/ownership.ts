/** Drives `succession.ts` for the server that writes an archive: answers other servers, and notices its displacement. */
import { describeLevel, failure, SkeinError, throttleWarnings, type Failure } from '../../platform/base/index.ts'
import { ADOPT_HINT } from './record-log.ts'
import type { StoredRecord } from './server-archive.ts'
import { isOwner, step, type Candidate, type Succession } from './succession.ts'
import type { SuccessionEffect, SuccessionEvent } from './succession.ts'
import { settle } from './waits.ts'
import { levelOfWriter, newWriterId } from './writer-id.ts'
import type { WriterHost } from './writer-types.ts'

export type OwnedArchive = {
  readonly isRestorable: () => boolean
  /** The cluster's feature level. */
  readonly level: () => number
  /** Resolves once the chunks that the target has lost are due to be sent again. */
  readonly checkChunks: () => Promise<unknown>
  /** A server without `handOver` has kept its archive from another. */
  readonly onDeclined: () => void
  readonly onDisplaced: (reason: Failure) => void
}

export class Ownership {
  state: Succession = { type: 'owning' }
  readonly #self: Candidate
  readonly #host: WriterHost
  readonly #archive: OwnedArchive
  readonly #warn: (code: 'backup-incomplete', message: string) => void

  constructor(host: WriterHost, archive: OwnedArchive) {
    const { world, settings, target, warn } = host
    const id = newWriterId(world, settings.handOver)
    this.#self = { id, role: { type: 'replacement' }, isSingleWriter: target.isSingleWriter }
    this.#host = host
    this.#archive = archive
    this.#warn = throttleWarnings((_code, message) => warn('backup-incomplete', message))
  }

  get id(): string {
    return this.#self.id
  }

  /** Whether another server waits for this one to close the archive. */
  get isAwaited(): boolean {
    return this.state.type === 'draining' && this.state.isAwaited
  }

  dispatch(event: SuccessionEvent): SuccessionEffect | undefined {
    const { state, effect } = step(this.#self, this.state, event)
    this.state = state
    return effect
  }

  /** See `RecordLogHost`. */
  async onForeign(record: StoredRecord | undefined): Promise<void> {
    const { world, local, settings, target, onYield } = this.#host
    const why = record && this.#refusalOf(record.writer)
    const nowMs = world.clock.monotonicMs()
    const effect = this.dispatch(
      record ? { type: 'record', record, nowMs, mayYield: why === undefined } : { type: 'overtaken' },
    )
    if (!isOwner(this.state)) {
      const message = `another server has taken over the archive in ${target.location}`
      const reason = { ...failure('wrong-instance', message), hint: ADOPT_HINT }
      this.#archive.onDisplaced(reason)
      throw new SkeinError(reason)
    }
    // The successor will not skip revisions, so this directory must not issue any before it has reached the target.
    if (this.isAwaited) await local.change({ awaitsTarget: 'handed-over' }).catch(() => undefined)
    if (effect?.type === 'yield') {
      const message = `a new server has asked for the archive in ${target.location}, so this one stops`
      // This directory may have the only copy of a chunk. The server serves during the check, which lists them all.
      settle(world, this.#archive.checkChunks(), () => {
        if (this.state.type === 'draining') onYield(failure('handed-over', message))
      })
    }
    if (effect?.type !== 'decline') return
    // With `handOver`, the requester is of this deployment, and may try again.
    if (!settings.handOver) this.#archive.onDeclined()
    this.#warn(
      'backup-incomplete',
      `a server with an empty directory has asked for the archive in ${target.location}. This one has refused, because ${why}`,
    )
  }

  /** Why a running server keeps its archive, if it does. */
  #refusalOf(requester: string): string | undefined {
    if (!this.#host.settings.handOver) return 'it runs without `handOver`'
    if (!this.#archive.isRestorable()) return 'its image is not complete'
    // The requester has checked only the level of the image that it loaded, which may be from before a raise.
    const level = this.#archive.level()
    return levelOfWriter(requester) < level ? `that one is too old for ${describeLevel(level)}` : undefined
  }
}
