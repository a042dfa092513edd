/** A space's write availability over 90 days: a bar per day and a percentage. */
import type { JSX } from 'preact'
import { formatDuration, type Uptime } from '../../src/ops/health/index.ts'
import { dayOf } from './strip/axis.ts'

const DAY_MS = 86_400_000
/** Bar pitch: two units of bar and one of gap. */
const BAR = 3
const HIGH = 16

export function Days({ uptime }: { readonly uptime: Uptime }): JSX.Element {
  const { days, downMs, watchedMs, percent } = uptime
  const todayMs = Math.floor(Date.now() / DAY_MS) * DAY_MS
  const isWhole = watchedMs > (days.length - 1) * DAY_MS * 0.99
  const outageText = downMs === 0 ? 'no outage' : `${formatDuration(downMs)} without writes`
  return (
    <span class="uptime">
      <span>{percent}&nbsp;%</span>
      <svg viewBox={`0 0 ${days.length * BAR} ${HIGH}`} preserveAspectRatio="none" aria-hidden="true">
        {days.map((ms, i) => {
          const [kind, height] = ms === undefined ? ['unknown', 1] : ms > 0 ? ['outage', HIGH] : ['well', HIGH / 2]
          return (
            <rect key={i} class={kind} x={i * BAR} y={HIGH - height} width={BAR - 1} height={height}>
              {ms !== undefined && ms > 0 && (
                <title>{`${dayOf(todayMs - (days.length - 1 - i) * DAY_MS)}: ${formatDuration(ms)} without writes`}</title>
              )}
            </rect>
          )
        })}
      </svg>
      <small>{isWhole ? outageText : `${outageText} in ${formatDuration(watchedMs)}`}</small>
    </span>
  )
}
