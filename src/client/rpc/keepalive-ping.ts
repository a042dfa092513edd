/**
 * Detects an unresponsive (paused or partitioned) server while a response is due: sends an HTTP/2 PING, then notifies
 * the callers, and finally drops the connection.
 */
import { setLoopTimer, type Timer, type World } from '../../platform/world/index.ts'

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

/** An outstanding PING is `late` after `SUSPECT_AFTER_MS`, and `reported` once a unary call has observed that. */
type PingState = 'none' | 'sent' | 'late' | 'reported'

export function createPingMonitor({ clock }: Pick<World, 'clock'>, handlers: PingHandlers): PingMonitor {
  let open = 0
  let unary = 0
  let lastReceivedMs = clock.monotonicMs()
  let ping: PingState = 'none'
  /** When the last PING was sent. */
  let pingedMs = Number.NEGATIVE_INFINITY
  let isSkein = false
  /**
   * True if a call was sent since the server last sent anything. Monitoring then continues even if all callers cancel,
   * or calls with short timeouts would never detect a dead connection.
   */
  let isOwed = false
  let hasSpoken = true
  let isStopped = false
  /** Waits for the ack of the outstanding PING, or else until the next is due. */
  let timer: Timer | undefined
  let timerDueMs = 0

  const dueMs = (): number => {
    const quietMs = unary > 0 ? PING_AFTER_MS : isSkein ? PING_STREAMS_AFTER_MS : ETCD_PING_INTERVAL_MS
    const allowedMs = isSkein || hasSpoken ? 0 : pingedMs + ETCD_PING_INTERVAL_MS
    return Math.max(lastReceivedMs + quietMs, allowedMs)
  }

  /** Schedules the next PING. The timer is not reset on each response, but rechecks the time when it fires. */
  const schedule = (): void => {
    if (timer !== undefined || isStopped || (open === 0 && !isOwed)) return
    timerDueMs = dueMs()
    timer = clock.setTimer(Math.max(1, timerDueMs - clock.monotonicMs()), () => {
      timer = undefined
      if (clock.monotonicMs() >= dueMs() && (open > 0 || isOwed)) sendPing()
      else schedule()
    })
    holdForStreams()
  }

  /** A stream has no deadline whose timer would keep the process alive, and an embedded store's connection does not. */
  const holdForStreams = (): void => (open > unary ? timer?.ref?.() : timer?.unref?.())

  const awaitAck = (timeoutMs: number, onTimeout: () => void): void => {
    timer = setLoopTimer(clock, timeoutMs, () => (open === 0 && !isOwed ? reset() : onTimeout()))
    holdForStreams()
  }

  const sendPing = (): void => {
    ping = 'sent'
    pingedMs = clock.monotonicMs()
    hasSpoken = false
    awaitAck(SUSPECT_AFTER_MS, () => {
      ping = 'late'
      awaitAck(PING_TIMEOUT_MS - SUSPECT_AFTER_MS, () => {
        stop()
        handlers.onDead(clock.monotonicMs() - lastReceivedMs)
      })
      reportIfLate()
    })
    handlers.ping()
  }

  const reportIfLate = (): void => {
    if (ping !== 'late' || unary === 0 || isStopped) return
    ping = 'reported'
    handlers.onSuspect()
  }

  const reset = (): void => {
    ping = 'none'
    timer?.cancel()
    timer = undefined
    schedule()
  }

  const stop = (): void => {
    isStopped = true
    timer?.cancel()
  }

  return {
    opened(isUnary) {
      const wasIdle = open === 0 && !isOwed
      // The server's silence counts only from the first call.
      if (wasIdle) lastReceivedMs = Math.max(lastReceivedMs, clock.monotonicMs())
      isOwed = true
      open++
      const isFirstUnary = isUnary && unary++ === 0
      // The timer may be set to the longer delay for streams.
      if (ping === 'none' ? isFirstUnary && timerDueMs > dueMs() : wasIdle) reset()
      else if (ping === 'late' && isFirstUnary) clock.setTimer(1, reportIfLate)
      else schedule()
      if (!isUnary) holdForStreams()
    },
    ended(isUnary) {
      open--
      if (isUnary) unary--
      else holdForStreams()
    },
    received(nowMs) {
      lastReceivedMs = nowMs
      isOwed = false
      if (ping !== 'none') reset()
    },
    sent: () => void (hasSpoken = true),
    isSkein: () => void (isSkein = true),
    stop,
  }
}
