/**
 * Polling hooks. A hidden tab does not poll, and slow responses lengthen the interval, so that open consoles cannot
 * overload a server.
 */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { AdminClient } from '../../src/client/index.ts'
import { usePage } from './page.tsx'

/** A poll's state. The last value and its time are kept when a later request fails. */
export type PollState<T> = {
  readonly value?: T
  readonly atMs?: number
  /** The delay before the next poll, set only if a slow response has lengthened it. */
  readonly pauseMs?: number | undefined
  /** The error of the last request, if it failed. */
  readonly problem?: unknown
  /** Polls immediately, for example after a write. */
  readonly refresh: () => void
}

/**
 * The poll interval is the larger of `everyMs` and `times` × the last latency. Set `times` to 1 for cheap requests,
 * which are slow only when a server is down.
 */
export type PollInterval<T = unknown> = {
  readonly everyMs?: number
  readonly times?: number | ((value: T) => number)
}
const EVERY_MS = 2_000
export const BACKOFF_FACTOR = 20

/**
 * Polls the current space. A change of `inputs` discards the last value. `client` is replaced after a login or a
 * failover. `ask` may call `show` with a partial result.
 */
export function usePoll<T>(
  ask: (client: AdminClient, signal: AbortSignal, show: (value: T) => void) => Promise<T>,
  inputs: readonly unknown[],
  pace: PollInterval<T> = {},
): PollState<T> {
  const { cluster, route, logins } = usePage()
  const askAny = async (signal: AbortSignal, show: (value: T) => void): Promise<T> => {
    for (;;) {
      const client = cluster.client(route.space)
      try {
        return await ask(client, signal, show)
      } catch (error) {
        // Retry if the client was replaced and closed during the call, for example after new members were discovered.
        if (signal.aborted || cluster.client(route.space) === client) throw error
      }
    }
  }
  return usePolledRequest(askAny, [...inputs, logins, route.space], pace)
}

/** Like `usePoll`, but not tied to the current space's client. */
export function usePolledRequest<T>(
  ask: (signal: AbortSignal, show: (value: T) => void) => Promise<T>,
  inputs: readonly unknown[],
  { everyMs = EVERY_MS, times = BACKOFF_FACTOR }: PollInterval<T> = {},
): PollState<T> {
  const [state, setState] = useState<Omit<PollState<T>, 'refresh'>>({})
  const refresh = useRef(() => {})
  useEffect(() => {
    /** Aborts the in-flight request. */
    let inFlight: AbortController | undefined
    let timer = 0
    /** Monotonic time of the next poll. */
    let dueMs = 0
    /** Latency of the last request. */
    let lastMs = Infinity
    let isOver = false
    setState({})
    const turn = async (): Promise<void> => {
      inFlight = new AbortController()
      const { signal } = inFlight
      const beganMs = performance.now()
      dueMs = beganMs + everyMs
      try {
        const value = await ask(signal, (part) => {
          if (!signal.aborted) setState({ value: part, atMs: Date.now() })
        })
        const tookMs = performance.now() - beganMs
        // Use the lower of the last two latencies, so that a single failover does not lengthen the interval.
        const longMs = (typeof times === 'number' ? times : times(value)) * Math.min(tookMs, lastMs)
        lastMs = tookMs
        // `dueMs` is 0 if `refresh` was called during the request.
        if (dueMs > 0) dueMs = performance.now() + Math.max(everyMs, longMs)
        if (!signal.aborted) setState({ value, atMs: Date.now(), pauseMs: longMs > everyMs ? longMs : undefined })
      } catch (problem) {
        if (dueMs > 0) dueMs = performance.now() + everyMs
        if (!signal.aborted) setState((last) => ({ ...last, problem }))
      }
      // An aborted request gave no result, so the next poll is due at once.
      if (signal.aborted) dueMs = 0
      inFlight = undefined
      look()
    }
    const look = (): void => {
      clearTimeout(timer)
      if (document.hidden) inFlight?.abort()
      if (isOver || document.hidden || inFlight !== undefined || dueMs === Infinity) return
      const waitMs = dueMs - performance.now()
      if (waitMs > 0) timer = setTimeout(look, Math.min(waitMs, 2 ** 31 - 1))
      else void turn()
    }
    refresh.current = () => {
      dueMs = 0
      look()
    }
    look()
    document.addEventListener('visibilitychange', look)
    return () => {
      isOver = true
      inFlight?.abort()
      clearTimeout(timer)
      document.removeEventListener('visibilitychange', look)
    }
  }, inputs)
  return { ...state, refresh: refresh.current }
}

/** Returns whether the tab is visible. */
export function useIsVisible(): boolean {
  const [isSeen, setSeen] = useState(!document.hidden)
  useEffect(() => {
    const look = (): void => setSeen(!document.hidden)
    document.addEventListener('visibilitychange', look)
    return () => document.removeEventListener('visibilitychange', look)
  }, [])
  return isSeen
}
