/**
 * Detects dead clients. An idle client gets a PING, and is disconnected if it fails to answer or to read in time. The
 * timer is not reset on every received byte.
 */
import type { Clock, Timer } from '../../platform/world/index.ts'

export class KeepAlive {
  private readonly clock: Clock
  private readonly times: { readonly keepAliveMs: number; readonly timeoutMs: number }
  private readonly owner: { ask(answered: () => void): void; giveUp(reason: string): void }
  private timer: Timer | undefined
  private blockedTimer: Timer | undefined
  private lastReceivedMs = 0
  private isPingPending = false
  private isStopped = false

  constructor(
    clock: Clock,
    times: { readonly keepAliveMs: number; readonly timeoutMs: number },
    owner: { ask(answered: () => void): void; giveUp(reason: string): void },
  ) {
    this.clock = clock
    this.times = times
    this.owner = owner
  }

  /** Records that data arrived from the client. */
  onReceived(): void {
    this.lastReceivedMs = this.clock.monotonicMs()
    if (this.timer === undefined && !this.isStopped) this.arm(this.times.keepAliveMs)
  }

  /** Records that the socket's send buffer is full, and starts the timeout for the client to read. */
  blocked(): void {
    this.blockedTimer = this.clock.setTimer(this.times.timeoutMs, () => this.owner.giveUp('it does not read'))
  }

  unblocked(): void {
    this.blockedTimer?.cancel()
    this.blockedTimer = undefined
    // Restart the idle timeout: the server had paused reading, so it could not have heard the client.
    this.onReceived()
  }

  stop(): void {
    this.isStopped = true
    this.timer?.cancel()
    this.blockedTimer?.cancel()
  }

  private arm(delayMs: number): void {
    this.timer = this.clock.setTimer(delayMs, () => this.check())
  }

  private check(): void {
    if (this.isStopped) return
    const silentMs = this.clock.monotonicMs() - this.lastReceivedMs
    if (this.blockedTimer !== undefined || silentMs < this.times.keepAliveMs) {
      this.isPingPending = false
      this.arm(Math.max(1, this.times.keepAliveMs - silentMs))
    } else if (this.isPingPending) this.owner.giveUp('it does not answer')
    else {
      this.isPingPending = true
      this.arm(this.times.timeoutMs)
      this.owner.ask(() => {
        this.isPingPending = false
      })
    }
  }
}
