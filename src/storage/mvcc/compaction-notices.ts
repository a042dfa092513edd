/**
 * Tracks which watch streams still need to be notified of the last compaction, and the grace period during which old
 * versions are kept for lagging watchers.
 */
import { MAX_GRACE_TURNS } from './limits.ts'

export class CompactionNotices<Stream> {
  readonly #uninformed = new Set<Stream>()
  #compacted: number
  #turnsOfGrace = 0

  constructor(compacted: number) {
    this.#compacted = compacted
  }

  /** Whether any watch stream has yet to be notified of the last compaction. */
  get isWaiting(): boolean {
    return this.#uninformed.size > 0
  }

  /** Call once per turn with the current compacted revision and the watch streams that want compaction notices. */
  beginTurn(compacted: number, streams: Iterable<Stream>): void {
    if (compacted === this.#compacted) {
      if (this.#turnsOfGrace > 0) this.#turnsOfGrace--
      return
    }
    this.#compacted = compacted
    this.#turnsOfGrace = MAX_GRACE_TURNS
    for (const stream of streams) this.#uninformed.add(stream)
  }

  /** Whether removal of compacted versions should still wait for lagging watchers. */
  inGracePeriod(compacted: number): boolean {
    return this.#turnsOfGrace > 0 || compacted !== this.#compacted
  }

  /** Notifies the synced watch streams of the compaction. Lagging ones are notified in a later turn. */
  notify(isSynced: (stream: Stream) => boolean, inform: (stream: Stream) => void): void {
    for (const stream of this.#uninformed) {
      if (!isSynced(stream)) continue
      this.#uninformed.delete(stream)
      inform(stream)
    }
  }

  forget(stream: Stream): void {
    this.#uninformed.delete(stream)
  }
}
