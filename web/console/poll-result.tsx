/** Renders a poll's last result. While requests fail, it stays visible but greyed, timestamped and disabled. */
import type { ComponentChildren, JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import { formatDuration, isTimeout } from '../../src/ops/health/index.ts'
import { Age } from './age.tsx'
import { HOME } from './cluster.ts'
import { usePage } from './page.tsx'
import type { PollState } from './poll.ts'
import { isConnectivityError, needsLogin, ErrorMessage } from './error-message.tsx'
import { clockTime } from './units.ts'

/** If the poll interval exceeds this, the result is shown with its timestamp. */
const LONG_MS = 30_000

type Props<T> = {
  readonly of: PollState<T>
  /** The space that was polled. Defaults to the current one. */
  readonly space?: string
  readonly children: (value: T) => ComponentChildren
}

export function PollResult<T>({ of, space, children }: Props<T>): JSX.Element {
  const { value, atMs = 0, pauseMs = 0, problem, refresh } = of
  const { cluster, route, wantLogin } = usePage()
  const polled = space ?? (route.space === '' ? HOME : route.space)
  const isRefused = needsLogin(problem)
  // Each failed poll yields a new error object, so the effect runs again.
  useEffect(() => {
    if (isRefused) wantLogin(polled)
    else if (isConnectivityError(problem)) cluster.failOver(route.space)
  }, [problem])
  if (value === undefined)
    return problem === undefined || isRefused ? <p class="empty">Loading…</p> : <ErrorMessage why={problem} />
  return (
    <>
      {problem !== undefined && (
        <div class="late">
          {isTimeout(problem) ? (
            <p>No server has answered in time.</p>
          ) : isConnectivityError(problem) ? (
            <p>No server answers.</p>
          ) : (
            <ErrorMessage why={problem} />
          )}
          <p>
            The data below is from {clockTime(atMs)}
            <Age atMs={atMs} />.
          </p>
        </div>
      )}
      {pauseMs > LONG_MS && problem === undefined && (
        <p class="dim">
          As of {clockTime(atMs)}. The servers are busy, so the next refresh is in {formatDuration(pauseMs)}.
          <button type="button" class="quiet" onClick={refresh}>
            Refresh now
          </button>
        </p>
      )}
      <fieldset class={problem === undefined ? 'plain' : 'plain old'} disabled={problem !== undefined}>
        {children(value)}
      </fieldset>
    </>
  )
}

export function StaleWarning({ isSlow }: { readonly isSlow: boolean | undefined }): JSX.Element {
  return (
    <p class="late">
      {isSlow === true ? 'The read has taken too long.' : 'No quorum of this space has answered.'} What you see is what
      one server has, which may be old, and nothing can be saved.
    </p>
  )
}
