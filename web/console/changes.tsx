/** Live view of a watch on a prefix. Keeps the last 1,000 events and counts the dropped ones. */
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { HOME } from './cluster.ts'
import { Command } from './command.tsx'
import { watchAvailable, watchSharded, watchStrong, type Line, type ResumePoint } from './watch.ts'
import { escapeBytes } from './escape.ts'
import { usePage } from './page.tsx'
import { usePolledRequest, useIsVisible } from './poll.ts'
import { needsLogin, ErrorMessage } from './error-message.tsx'
import { rangesId, rangesUnder } from './readable-ranges.ts'
import { clockTime } from './units.ts'

const MAX_LINES = 1_000
/** Minimum interval between renders. */
const DRAW_MS = 250
const STATUS_MS = 5_000

export function Changes(): JSX.Element {
  const { space, place } = usePage().route
  const [isPaused, setPaused] = useState(false)
  const [filter, setFilter] = useState('')
  const { lines, leftOut, problem, isEstablished } = useChanges(isPaused)
  const wanted = filter.toLowerCase()
  const shown = lines
    .map((line, at) => ({ line, number: leftOut + at }))
    .filter(({ line: { name, value } }) => `${name}\n${value}`.toLowerCase().includes(wanted))
  return (
    <section>
      <h1>
        Changes {place.length > 0 && <bdi>of {escapeBytes(place)}… </bdi>}in {space}
      </h1>
      <div class="search">
        <input
          type="search"
          aria-label="Filter changes"
          placeholder="Filter changes"
          value={filter}
          onInput={({ currentTarget }) => setFilter(currentTarget.value)}
        />
        <button type="button" aria-pressed={isPaused} onClick={() => setPaused(!isPaused)}>
          {isPaused ? 'Resume' : 'Pause'}
        </button>
      </div>
      <Connected />
      {problem !== undefined && <ErrorMessage why={problem} />}
      {leftOut > 0 && <p class="dim">{leftOut.toLocaleString('en-US')} older lines are left out.</p>}
      <div class="card">
        {shown.length === 0 && problem === undefined && <p class="empty">{whyEmpty(lines, isEstablished)}</p>}
        <ol class="lines">
          {shown.toReversed().map(({ line, number }) => (
            <li key={number} class={line.what}>
              <time>{clockTime(line.atMs)}</time>
              <span class="what">{line.what === 'note' ? '' : line.what}</span>
              <bdi class="key">{line.name}</bdi>
              <bdi>{line.value}</bdi>
            </li>
          ))}
        </ol>
      </div>
      <Command words={['watch', '--prefix']} space={space} keys={[place]} />
    </section>
  )
}

function whyEmpty(lines: readonly Line[], isEstablished: boolean): string {
  if (lines.length > 0) return 'No change matches the filter.'
  return isEstablished ? 'Nothing has changed since the watch started.' : 'Starting the watch…'
}

type WatchState = {
  readonly lines: readonly Line[]
  readonly leftOut: number
  /** Changes before every range's watch is established are not reported. */
  readonly isEstablished: boolean
  readonly problem?: unknown
}
const NOTHING: WatchState = { lines: [], leftOut: 0, isEstablished: false }

/** Collects watch events. While the view is paused, up to `MAX_LINES` are buffered. */
function useChanges(isPaused: boolean): WatchState {
  const { cluster, route, kind, permissions, wantLogin } = usePage()
  const { space, place } = route
  const source =
    kind === 'available'
      ? cluster.available(space)
      : kind === 'sharded'
        ? cluster.sharded(space)
        : cluster.client(space)
  const ranges = rangesUnder(place, kind === 'strong' ? permissions : 'all')
  const [watchState, setWatchState] = useState(NOTHING)
  const latest = useRef(NOTHING)
  const reached = useRef<ResumePoint[]>([])
  const paused = useRef(isPaused)
  paused.current = isPaused
  const isSeen = useIsVisible()
  useEffect(() => {
    latest.current = NOTHING
    reached.current = []
  }, [space, rangesId(ranges)])
  useEffect(() => {
    // A hidden tab cancels its watch, and resumes after the last received event once it is visible.
    if (!isSeen) return undefined
    const controller = new AbortController()
    const { lines, leftOut, isEstablished } = latest.current
    latest.current = { lines, leftOut, isEstablished }
    const append = (fresh: readonly Line[]): void => {
      const { lines, leftOut } = latest.current
      const all = [...lines, ...fresh]
      const over = Math.max(0, all.length - MAX_LINES)
      latest.current = { ...latest.current, lines: all.slice(over), leftOut: leftOut + over }
    }
    const { signal } = controller
    const starting = new Set(ranges)
    const follow = ranges.map((range, i) => {
      const point = (reached.current[i] ??= {})
      const onEstablished = (): void => {
        if (starting.delete(range) && starting.size === 0) latest.current = { ...latest.current, isEstablished: true }
      }
      const listener = { onLines: append, onEstablished, signal }
      if ('map' in source) return watchAvailable(source, place, point, listener)
      return 'range' in source
        ? watchStrong(source, range, point, listener)
        : watchSharded(source, place, point, listener)
    })
    Promise.all(follow).catch((problem: unknown) => {
      if (controller.signal.aborted) return
      if (needsLogin(problem)) wantLogin(space)
      latest.current = { ...latest.current, problem }
    })
    const timer = setInterval(() => {
      if (!paused.current) setWatchState(latest.current)
    }, DRAW_MS)
    return () => {
      controller.abort()
      clearInterval(timer)
    }
  }, [source, rangesId(ranges), isSeen])
  return watchState
}

/** Polls for connectivity, because an idle watch and an unreachable cluster look the same. */
function Connected(): JSX.Element | null {
  const { cluster, route } = usePage()
  const status = usePolledRequest(
    async (signal) => {
      const client = cluster.client(HOME)
      const options = { timeoutMs: STATUS_MS / 2, signal }
      const addresses = new Set([cluster.own, ...cluster.servers.map(({ address }) => address)])
      return Promise.any([...addresses].map(async (address) => client.status(address, options)))
    },
    [],
    { everyMs: STATUS_MS },
  )
  useEffect(() => {
    if (status.problem !== undefined) cluster.failOver(route.space)
  }, [status.problem])
  if (status.problem === undefined) return null
  const since = status.atMs === undefined ? '' : ` since ${clockTime(status.atMs)}`
  return (
    <p class="problem" role="alert">
      Not connected{since}. The watch resumes after the last change once a server answers.
    </p>
  )
}
