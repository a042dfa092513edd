/** The cluster's size: how many servers are needed and why, as `skein scale` says it. */
import type { JSX } from 'preact'
import { describeScaling } from '../../src/ops/health/index.ts'
import { escapeText } from './escape.ts'
import { usePoll } from './poll.ts'

export function Scaling(): JSX.Element | null {
  // Without an answer the card is left out: the verdict above reports an outage.
  const { value, problem } = usePoll(
    async ({ scaling }, signal) => scaling.status({ serializable: true, signal }),
    [],
    {
      everyMs: 5_000,
    },
  )
  if (value === undefined || problem !== undefined) return null
  const [advice = '', ...details] = describeScaling(value)
  return (
    <section class="card">
      <h2>Size</h2>
      <p>{escapeText(advice)}</p>
      {details.map((line) => (
        <p key={line} class="dim">
          {escapeText(line)}
        </p>
      ))}
    </section>
  )
}
