/**
 * The frames that wait for one peer connection. While the connection keeps up, they leave in order at the end of their
 * turn. Otherwise urgent frames still do, and the others wait here instead of in the socket, where nothing could
 * overtake them. Urgent frames keep their order among themselves, and so do the others.
 */
import { lengthOf, type Parts } from './framing.ts'
import type { SendOptions } from './types.ts'

/** The most that is written at once, unless one frame is larger. A later urgent frame has to wait for it. */
const PIECE_BYTES = 262_144

type Queued = SendOptions & { readonly parts: Parts; readonly sizeBytes: number }

export class SendQueue {
  #sizeBytes = 0
  #urgentBytes = 0
  /** The frames of this turn. */
  #fresh: Queued[] = []
  #backlog: Queued[] = []
  readonly #ids = new Set<string>()

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  get urgentBytes(): number {
    return this.#urgentBytes
  }

  get isEmpty(): boolean {
    return this.#fresh.length === 0 && this.#backlog.length === 0
  }

  /** Whether a frame that is not urgent would wait behind others. */
  get isCongested(): boolean {
    return this.#backlog.length > 0 || this.#sizeBytes > PIECE_BYTES
  }

  has(id: string): boolean {
    return this.#ids.has(id)
  }

  add(parts: Parts, { isUrgent, id }: SendOptions): void {
    const sizeBytes = lengthOf(parts)
    this.#fresh.push({ parts, sizeBytes, isUrgent, id })
    this.#sizeBytes += sizeBytes
    if (isUrgent === true) this.#urgentBytes += sizeBytes
    if (id !== undefined) this.#ids.add(id)
  }

  /** Takes the frames for one write. If the socket is blocked, those are only the urgent ones. */
  take(isBlocked: boolean): Parts[] {
    const mayKeepOrder = !isBlocked && !this.isCongested
    const fresh = this.#fresh
    this.#fresh = []
    this.#urgentBytes = 0
    if (mayKeepOrder) return this.#release(fresh)
    const urgent: Queued[] = []
    for (const frame of fresh) (frame.isUrgent === true ? urgent : this.#backlog).push(frame)
    return this.#release(isBlocked ? urgent : [...urgent, ...this.#takePiece()])
  }

  #takePiece(): Queued[] {
    let count = 0
    let sizeBytes = 0
    for (const frame of this.#backlog) {
      sizeBytes += frame.sizeBytes
      if (count > 0 && sizeBytes > PIECE_BYTES) break
      count++
    }
    return this.#backlog.splice(0, count)
  }

  #release(frames: readonly Queued[]): Parts[] {
    return frames.map(({ parts, sizeBytes, id }) => {
      this.#sizeBytes -= sizeBytes
      if (id !== undefined) this.#ids.delete(id)
      return parts
    })
  }
}
