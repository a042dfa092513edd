/**
 * What this server remembers of its past: since when and until when writes worked, and which servers were away. `health/story.ts` makes
 * sentences of it.
 *
 * Promises: (1) it has at most 2,000 events, and the file beside the log a fixed size; (2) connections that come and go push no
 * other events out; (3) times are those on which most servers agree; (4) nothing that a client is answered waits for it; (5) a start that
 * fails leaves no trace, so that nobody takes it for a time in which the server ran.
 */
import type { GroupId, Term } from '../../base/index.ts'
import type { WritesTold } from '../../replica/index.ts'
import type { PastEvent, PastNews } from '../../wire/index.ts'
import { rangesOf } from '../../wire/index.ts'
import type { Timer, World } from '../../world/index.ts'
import type { EventsFile } from './events-file.ts'
import { openEventsFile } from './events-file.ts'
import type { KnownPast } from './memory.ts'
import { createMemory } from './memory.ts'

/** Events of this time are told together, because a server may begin to lead hundreds of spaces at once. */
const GATHER_MS = 50
/** A server that has just started may have a wrong clock, and waits so long until the others have told theirs. */
const CLOCKS_MS = 3_000
/** If all servers are killed at once, only this tells when. */
const SIGN_MS = 250

/** What a leader tells of itself, a follower of a leader that tells nothing, or the copy of an available space. */
type ToldOfSpace =
  | WritesTold
  | { readonly type: 'serves' | 'leaves' }
  | { readonly type: 'stuck'; readonly sinceMs: number }
  | { readonly type: 'follows'; readonly term: Term; readonly server: string }

export interface Past {
  /** Times in `news` are those of the monotonic clock. */
  tell(news: PastNews): void
  tellOfSpace(space: GroupId, told: ToldOfSpace): void
  /** Returns the events that are known, the oldest first. With the mark of an earlier answer, only those that have come since. */
  since(mark?: string): { readonly mark: string; readonly events: readonly PastEvent[] }
  /** Adds what another server has told. The events of a run must come in their order. */
  hear(events: readonly PastEvent[]): void
  /** Returns how much of the past is known here, so that another server can find out what is missing. */
  known(): KnownPast
  /** Calls back once it is known what earlier runs have left. Until then `known` and `missing` say too little. */
  whenRead(then: () => void): void
  missing(than: KnownPast): readonly PastEvent[]
  /** Writes what is left. Nothing may be told afterwards. */
  close(done: () => void): void
}

export type PastContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics'>
  readonly directory: string
  readonly name: string
  /** Names this run of this server for ever. */
  readonly run: string
  /** Returns the time on which most servers agree, or undefined if this server has not heard from them. */
  readonly agreedMs: () => number | undefined
  /** Called with new events of this server. */
  readonly onTold: (events: readonly PastEvent[]) => void
}

type Waiting = { readonly atMs: number; readonly news: PastNews; readonly spaces?: number[] }

export function createPast({ world, directory, name, run, agreedMs, onTold }: PastContext): Past {
  const { clock } = world
  const beganMs = clock.monotonicMs()
  const memory = createMemory(run)
  let waiting: Waiting[] = []
  /** For each space, the place of its last event among those that wait. */
  const lastPlaces = new Map<GroupId, number>()
  let count = 0
  let isLoaded = false
  const afterReading: (() => void)[] = []
  /** Whether this run has told that it has started. */
  let hasStarted = false
  /** What is known of the run before this one. */
  let before: { readonly aliveMs: number; readonly wasStopped: boolean } | undefined
  let isStopping = false
  let closing: (() => void) | undefined
  let timer: Timer | undefined

  const whenRead = (then: () => void): void => {
    if (isLoaded) then()
    else afterReading.push(then)
  }
  const wallMs = (): number => agreedMs() ?? clock.wallMs()

  const flush = (): void => {
    const nowMs = clock.monotonicMs()
    const isEarly = agreedMs() === undefined && nowMs - beganMs < CLOCKS_MS && closing === undefined
    if (waiting.length === 0 || !isLoaded || isEarly) return
    hasStarted ||= waiting.some(({ news }) => news.type === 'started')
    if (!hasStarted) return
    const aheadMs = wallMs() - nowMs
    const told = waiting.map(({ atMs, news, spaces }): PastEvent => {
      const about = { by: name, run, number: ++count, atMs: Math.round(atMs + aheadMs) }
      const since = 'sinceMs' in news ? { sinceMs: Math.round(news.sinceMs + aheadMs) } : {}
      const lastRun = news.type === 'started' ? before : {}
      return { ...about, ...news, ...lastRun, ...since, ...(spaces && { spaces: rangesOf(spaces) }) }
    })
    waiting = []
    lastPlaces.clear()
    for (const event of told) memory.add(event)
    file.add(told)
    onTold(told)
  }

  const gather = (): void => {
    flush()
    timer = waiting.length === 0 ? undefined : clock.setTimer(GATHER_MS, gather)
  }
  const add = (one: Waiting): void => {
    waiting.push(one)
    timer ??= clock.setTimer(GATHER_MS, gather)
  }

  const file: EventsFile = openEventsFile({ world, directory, all: memory.all }, (kept) => {
    memory.restore(kept)
    isLoaded = true
    const { lastSign } = kept
    if (lastSign !== undefined) before = { aliveMs: lastSign.atMs, wasStopped: lastSign.hasStopped }
    for (const then of afterReading.splice(0)) then()
    if (closing !== undefined) finish(closing)
  })
  /** Until this run has told how the one before it has ended, that one's last sign of life has to stay. */
  const signLife = (hasStopped: boolean): void => {
    if (hasStarted) file.sign({ atMs: Math.round(wallMs()), hasStopped })
  }
  const finish = (done: () => void): void => {
    flush()
    signLife(isStopping)
    file.close(done)
  }
  let signs = clock.setTimer(SIGN_MS, function sign() {
    signs = clock.setTimer(SIGN_MS, sign)
    signLife(false)
  })

  return {
    tell(news) {
      // Its connections end because it stops, and not because the others are away.
      if (isStopping && news.type === 'away') return
      isStopping ||= news.type === 'stopping'
      add({ atMs: clock.monotonicMs(), news })
    },
    tellOfSpace(space, told) {
      // An event must not join one that came before the last one of its space, because their order says what holds now.
      const after = lastPlaces.get(space) ?? -1
      const same = waiting.findIndex(
        ({ news, spaces }, place) =>
          place > after &&
          spaces !== undefined &&
          news.type === told.type &&
          termOf(news) === termOf(told) &&
          aboutOf(news) === aboutOf(told) &&
          (!('sinceMs' in news) || !('sinceMs' in told) || Math.abs(news.sinceMs - told.sinceMs) < GATHER_MS),
      )
      lastPlaces.set(space, same < 0 ? waiting.length : same)
      if (same < 0) add({ atMs: clock.monotonicMs(), news: { ...told, spaces: '' }, spaces: [space] })
      else waiting[same]?.spaces?.push(space)
    },
    since: memory.since,
    hear: (events) =>
      whenRead(() => {
        const added = memory.hear(events)
        if (added.length > 0) file.add(added)
      }),
    whenRead,
    known: memory.known,
    missing: memory.missing,
    close(done) {
      signs.cancel()
      timer?.cancel()
      closing = done
      if (isLoaded) finish(done)
    },
  }
}

const termOf = (told: PastNews | ToldOfSpace): number | undefined => ('term' in told ? told.term : undefined)

/** Why writes are refused, or who leads: spaces for which this differs are told apart. */
function aboutOf(told: PastNews | ToldOfSpace): string | undefined {
  return told.type === 'stalled' ? told.why : told.type === 'follows' ? told.server : undefined
}
