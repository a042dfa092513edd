/** Delays large responses until the client has read enough of its earlier ones. */

/** Unread bytes above which no further large response is built. */
export const ROOM_BYTES = 1_048_576

export class Room {
  private readonly isRoom: () => boolean
  private waiting: (() => void)[] = []

  constructor(isRoom: () => boolean) {
    this.isRoom = isRoom
  }

  /** Whether a large response may be built now. If not, `callback` is called once it may. */
  readonly has = (callback: () => void): boolean => {
    if (this.isRoom()) return true
    this.waiting.push(callback)
    return false
  }

  /** Wakes the waiters if there is capacity. Call when output has drained or the client is gone. */
  tell(): void {
    if (this.waiting.length === 0 || !this.isRoom()) return
    const { waiting } = this
    this.waiting = []
    for (const callback of waiting) callback()
  }
}
