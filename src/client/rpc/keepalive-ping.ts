/**
 * Detects an unresponsive (paused or partitioned) server while a response is due: sends an HTTP/2 PING, then notifies
 * the callers, and finally drops the connection.
 */
import type { Timer, World } from '../../platform/world/index.ts'

export interface PingMonitor {
  /** Records that a call or stream was opened, so that the connection is monitored. */
  opened(isUnary: boolean): void
  ended(isUnary: boolean): void
  /** Records that bytes arrived from the server. */
  received(nowMs: number): void
  /** Records a message or trailers from the server, as opposed to a PING ack. */
  sent(): void
  /** Marks the server as Skein, which does not rate-limit PINGs. */
  isSkein(): void
  stop(): void
}

export type PingHandlers = {
  readonly ping: () => void
  /** The PING is unanswered after `SUSPECT_AFTER_MS`. Called once per period of silence. */
  readonly onSuspect: () => void
  /** The PING is unanswered after `PING_TIMEOUT_MS`. Monitoring stops. */
  readonly onDead: (silentMs: number) => void
}

/** Send a PING after this much silence while a unary call is open. */
const PING_AFTER_MS = 400
/** The PING delay while only streams are open; longer, because healthy streams can be idle. */
const PING_STREAMS_AFTER_MS = 1_500
/**
 * The PING interval for etcd: grpc-go's keepalive enforcement closes connections that ping more often than every 5 s
 * without other traffic.
 */
const ETCD_PING_INTERVAL_MS = 5_100
const SUSPECT_AFTER_MS = 600
const PING_TIMEOUT_MS = 2_000
/** A timer that is this late shows that the event loop was blocked. */
export const BLOCKED_AFTER_MS = 100

export function createPingMonitor({ clock }: Pick<World, 'clock'>, handlers: PingHandlers): PingMonitor {
  let open = 0
  let unary = 0
  let lastReceivedMs = clock.monotonicMs()
  /** When the outstanding PING was sent. */
  let requestedMs: number | undefined
  /** When the last PING was sent. */
  let pingedMs = Number.NEGATIVE_INFINITY
  let isSuspect = false
  /** Whether the outstanding PING's timeout has been restarted. */
  let isExtended = false
  let isSkein = false
  /**
   * True if a call was sent since the server last sent anything. Monitoring then continues even if all callers cancel,
   * or calls with short timeouts would never detect a dead connection.
   */
  let isOwed = false
  let hasSpoken = true
  let isStopped = false
  let timer: Timer | undefined
  let timerDueMs = 0

  const dueMs = (): number => {
    if (requestedMs !== undefined) return requestedMs + (unary > 0 && !isSuspect ? SUSPECT_AFTER_MS : PING_TIMEOUT_MS)
    const quietMs = unary > 0 ? PING_AFTER_MS : isSkein ? PING_STREAMS_AFTER_MS : ETCD_PING_INTERVAL_MS
    const allowedMs = isSkein || hasSpoken ? 0 : pingedMs + ETCD_PING_INTERVAL_MS
    return Math.max(lastReceivedMs + quietMs, allowedMs)
  }

  /**
   * Schedules the next PING check. The one timer is not reset on each response, but rechecks the time when it fires.
   */
  const schedule = (): void => {
    if (timer !== undefined || isStopped || (open === 0 && !isOwed)) return
    timerDueMs = dueMs()
    timer = clock.setTimer(Math.max(1, timerDueMs - clock.monotonicMs()), () => {
      timer = undefined
      if (open === 0 && !isOwed) return
      const nowMs = clock.monotonicMs()
      if (nowMs >= dueMs()) onTimer(nowMs)
      schedule()
    })
    holdForStreams()
  }

  /** A stream has no deadline whose timer would keep the process alive, and an embedded store's connection does not. */
  const holdForStreams = (): void => (open > unary ? timer?.ref?.() : timer?.unref?.())

  const onTimer = (nowMs: number): void => {
    if (requestedMs === undefined) {
      requestedMs = nowMs
      pingedMs = nowMs
      hasSpoken = false
      isExtended = false
      handlers.ping()
    } else if (!isExtended && nowMs >= requestedMs + PING_TIMEOUT_MS + BLOCKED_AFTER_MS) {
      // Timers run before reads, so the ack may be waiting in the socket.
      isExtended = true
      requestedMs = nowMs
    } else if (nowMs >= requestedMs + PING_TIMEOUT_MS) {
      stop()
      handlers.onDead(nowMs - lastReceivedMs)
    } else {
      isSuspect = true
      handlers.onSuspect()
    }
  }

  const stop = (): void => {
    isStopped = true
    timer?.cancel()
  }

  return {
    opened(isUnary) {
      if (open === 0 && !isOwed) {
        // The connection was idle until this call, so the server's silence counts only from now.
        lastReceivedMs = Math.max(lastReceivedMs, clock.monotonicMs())
        requestedMs = undefined
        isSuspect = false
      }
      isOwed = true
      open++
      if (isUnary && unary++ === 0 && timerDueMs > dueMs()) {
        // The timer is set to the longer delay for streams.
        timer?.cancel()
        timer = undefined
      }
      schedule()
      if (!isUnary) holdForStreams()
    },
    ended(isUnary) {
      open--
      if (isUnary) unary--
      else holdForStreams()
    },
    received(nowMs) {
      lastReceivedMs = nowMs
      requestedMs = undefined
      isSuspect = false
      isOwed = false
    },
    sent: () => void (hasSpoken = true),
    isSkein: () => void (isSkein = true),
    stop,
  }
}
