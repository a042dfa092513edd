/** Says how old a result is. A hidden tab does not poll, and a request can hang, so it keeps its own time. */
import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { formatDuration } from '../../src/ops/health/index.ts'
import { useIsVisible } from './poll.ts'

const FRESH_MS = 10_000
const TICK_MS = 1_000

/** Continues a phrase with ", 3 min ago", or with nothing while the result is fresh. */
export function Age({ atMs }: { readonly atMs: number }): JSX.Element | null {
  const isVisible = useIsVisible()
  const [, setTicks] = useState(0)
  useEffect(() => {
    const timer = isVisible ? setInterval(() => setTicks((ticks) => ticks + 1), TICK_MS) : undefined
    return () => clearInterval(timer)
  }, [isVisible])
  const ageMs = Date.now() - atMs
  return ageMs < FRESH_MS ? null : <span class="age">, {formatDuration(ageMs)} ago</span>
}
