/** Shows the progress of a restore: one updating line on a terminal, and otherwise a line every few seconds. */
import { formatDuration } from '../../ops/health/index.ts'
import { utf8 } from '../../platform/base/index.ts'
import type { Output } from '../output.ts'

const TERMINAL_MS = 200
const LOG_MS = 5_000
const CLEAR_LINE = '\r\u001B[K'

export type ProgressDisplay = {
  /** Use it for all other output, which would otherwise be mixed into the updating line. */
  readonly output: Output
  readonly onStep: (step: number, steps: number, what: string) => void
  readonly onProgress: (action: string, done: number, total: number) => void
  readonly close: () => void
}

export function showProgress(output: Output): ProgressDisplay {
  const isLive = output.terminal && !output.json && process.env['TERM'] !== 'dumb'
  const beganMs = performance.now()
  let current: { step: number; steps: number; what: string; action?: string; percent?: number } | undefined
  const clear = (): void => {
    if (isLive) output.raw(utf8(CLEAR_LINE))
  }
  const show = (): void => {
    if (current === undefined) return
    const { step, steps, what, action, percent } = current
    const elapsedMs = Math.round(performance.now() - beganMs)
    if (output.json) return output.object({ event: 'progress', ...current, elapsedMs })
    const detail = action === undefined ? '' : `: ${action}, ${percent}%`
    const line = `[${step}/${steps}] ${what}${detail} (${formatDuration(elapsedMs)})`
    // A line that wraps could not be cleared.
    if (isLive) output.raw(utf8(CLEAR_LINE + line.slice(0, (output.columns ?? 80) - 1)))
    else output.print(line)
  }
  const timer = setInterval(show, isLive ? TERMINAL_MS : LOG_MS)
  const cleared =
    (write: (line: string) => void) =>
    (line: string): void => {
      clear()
      write(line)
    }
  return {
    output: {
      ...output,
      print: cleared((line) => output.print(line)),
      progress: cleared((line) => output.progress(line)),
    },
    onStep(step, steps, what) {
      current = { step, steps, what }
      show()
    },
    onProgress(action, done, total) {
      current &&= { ...current, action, percent: Math.min(100, Math.floor((100 * done) / Math.max(1, total))) }
    },
    close() {
      clearInterval(timer)
      clear()
    },
  }
}
