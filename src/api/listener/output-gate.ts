/** Delays large responses until the client has read enough of its earlier ones. */

/** Unread bytes above which no further large response is built. */
export const MAX_UNREAD_BYTES = 1_048_576

export class OutputGate {
  private readonly hasCapacity: () => boolean
  private waiting: (() => void)[] = []

  constructor(hasCapacity: () => boolean) {
    this.hasCapacity = hasCapacity
  }

  /** Whether a large response may be built now. If not, `callback` is called once it may. */
  readonly has = (callback: () => void): boolean => {
    if (this.hasCapacity()) return true
    this.waiting.push(callback)
    return false
  }

  /**
   * Resumes delayed responses if the client's unread output is below the limit. Call when output has drained or the
   * client is gone.
   */
  notify(): void {
    if (this.waiting.length === 0 || !this.hasCapacity()) return
    const { waiting } = this
    this.waiting = []
    for (const callback of waiting) callback()
  }
}
