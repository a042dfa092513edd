/**
 * The in-memory part of the Raft log: recent entries, the term of every index since the last compaction, and the
 * configurations. Older entries are read from disk on demand.
 *
 * Guarantees: (1) `termAt` covers every index from the base to the end; (2) entries above `persisted` are always in
 * memory; (3) truncation also removes the configurations in the truncated suffix.
 */
import type { LogIndex, Term, Writable } from '../platform/base/index.ts'
import { invariant, logIndex, term as makeTerm } from '../platform/base/index.ts'
import { decodeConfigEntry } from './config-codec.ts'
import { addToTail, truncateTail, dropThrough, emptyTail, sliceOfBytes, trimTail } from './log-tail.ts'
import type { Config, Entry, RaftStart, SnapshotMeta } from './types.ts'

/** A run of consecutive log entries with the same term. It ends where the next run begins. */
type TermRun = { readonly term: Term; readonly firstIndex: LogIndex }

export interface LogView {
  readonly base: SnapshotMeta
  readonly firstIndex: LogIndex
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  /** The last index that is durable here and has not been rewritten since. */
  readonly persisted: LogIndex
  /** The configuration in force: the newest in the log, committed or not (dissertation 4.1). */
  readonly config: Config
  readonly configIndex: LogIndex
  /** The configuration in force at a log index, which must not be below the compaction point (`base`). */
  configAt(index: LogIndex): Config
  /** The term of an entry, or undefined outside [base.index, lastIndex]. */
  termAt(index: LogIndex): Term | undefined
  /**
   * The largest index at or below `index` whose term is at most `limit`. Not below the compaction point, unless `index`
   * is.
   */
  lastAtOrBelow(index: LogIndex, limit: Term): LogIndex
  append(entries: readonly Entry[]): void
  /** Removes all entries above `index`. */
  truncate(index: LogIndex): void
  /**
   * Records that the log is durable up to `index`. The caller must ensure that those entries were not overwritten since
   * the write.
   */
  persistedUpTo(index: LogIndex): void
  /**
   * Replaces the whole log by a snapshot that is not durable yet. The log on disk matches the snapshot up to `kept`.
   */
  reset(meta: SnapshotMeta, kept: LogIndex): void
  compact(index: LogIndex): void
  /** Evicts the durable entries up to `index` from memory. They stay in the log. */
  evict(index: number): void
  /** Returns the entries `[from, through]` from memory, or undefined if `from` has been evicted. */
  slice(from: LogIndex, through: LogIndex): readonly Entry[] | undefined
  /** Returns entries from `from` on, at least one, and more only while they fit into `maxBytes`. */
  sliceBytes(from: LogIndex, maxBytes: number): readonly Entry[] | undefined
}

/** The term and configuration at an index of a recovered log. */
export function recoveredPosition(start: RaftStart, index: LogIndex): SnapshotMeta {
  const log = createLogView(start, 0)
  const term = log.termAt(index)
  invariant(term !== undefined, 'position-within-log', () => `${index}, not in ${log.base.index}..${log.lastIndex}`)
  return { index, term, config: log.configAt(index) }
}

export function createLogView(start: RaftStart, maxTailBytes: number): LogView {
  let runs: TermRun[] = [...start.termRuns]
  let configs = start.configEntries.map((entry) => ({ index: entry.index, config: configIn(entry) }))
  let tail = emptyTail(start.lastIndex + 1)

  /** Recomputes the first index, last term and current configuration. Must be called after each change to the log. */
  const refresh = (): void => {
    const newest = configs.at(-1)
    view.firstIndex = logIndex(view.base.index + 1)
    view.lastTerm = runs.at(-1)?.term ?? view.base.term
    view.config = newest?.config ?? view.base.config
    view.configIndex = newest?.index ?? view.base.index
  }

  const termAt = (index: LogIndex): Term | undefined => {
    if (index === view.base.index) return view.base.term
    if (index < view.base.index || index > view.lastIndex) return undefined
    return runs[runAt(runs, index)]?.term
  }

  const truncate = (index: LogIndex): void => {
    if (index >= view.lastIndex) return
    invariant(index >= view.base.index, 'log-cut-above-base', () => `cut to ${index}, base ${view.base.index}`)
    view.lastIndex = index
    if (view.persisted > index) view.persisted = index
    truncateTail(tail, index)
    while (runs.length > 0 && (runs.at(-1) as TermRun).firstIndex > index) runs.pop()
    while (configs.length > 0 && (configs.at(-1) as { index: number }).index > index) configs.pop()
    refresh()
  }

  const view: Writable<LogView> = {
    base: start.snapshot,
    firstIndex: logIndex(start.snapshot.index + 1),
    lastIndex: start.lastIndex,
    lastTerm: start.snapshot.term,
    persisted: start.lastIndex,
    config: start.snapshot.config,
    configIndex: start.snapshot.index,
    configAt(index) {
      for (let i = configs.length - 1; i >= 0; i--) {
        const known = configs[i] as (typeof configs)[number]
        if (known.index <= index) return known.config
      }
      return view.base.config
    },
    termAt,
    lastAtOrBelow(index, limit) {
      let at = index < view.lastIndex ? index : view.lastIndex
      if (at < view.base.index) return at
      while (at > view.base.index) {
        const run = runs[runAt(runs, at)] as TermRun
        if (run.term <= limit) return at
        at = logIndex(run.firstIndex - 1)
      }
      return view.base.index
    },
    append(entries) {
      for (const entry of entries) {
        invariant(
          entry.index === view.lastIndex + 1,
          'log-without-gaps',
          () => `${entry.index} after ${view.lastIndex}`,
        )
        const lastTerm = runs.at(-1)?.term ?? view.base.term
        invariant(entry.term >= lastTerm, 'log-terms-ascend', () => `${entry.term} after ${lastTerm}`)
        if (runs.length === 0 || entry.term !== lastTerm) runs.push({ term: entry.term, firstIndex: entry.index })
        if (entry.type === 'config') configs.push({ index: entry.index, config: configIn(entry) })
        addToTail(tail, entry)
        view.lastIndex = entry.index
      }
      refresh()
      trimTail(tail, view.persisted, maxTailBytes)
    },
    truncate,
    persistedUpTo(index) {
      if (index <= view.persisted) return
      invariant(index <= view.lastIndex, 'persisted-within-log', () => `${index}, last ${view.lastIndex}`)
      view.persisted = index
      trimTail(tail, view.persisted, maxTailBytes)
    },
    reset(meta, kept) {
      view.base = meta
      runs = []
      configs = []
      view.lastIndex = meta.index
      if (view.persisted > kept) view.persisted = kept
      tail = emptyTail(meta.index + 1)
      refresh()
    },
    compact(index) {
      if (index <= view.base.index) return
      invariant(index <= view.persisted, 'log-compacts-what-is-durable', () => `${index} of ${view.persisted}`)
      const term = termAt(index) ?? makeTerm(0)
      const config = view.configAt(index)
      configs = configs.filter((known) => known.index > index)
      runs = index === view.lastIndex ? [] : runsAfter(runs, index)
      view.base = { index, term, config }
      refresh()
      dropThrough(tail, index)
      trimTail(tail, view.persisted, maxTailBytes)
    },
    evict: (index) => dropThrough(tail, Math.min(index, view.persisted)),
    slice(from, through) {
      const { entries, start: at, first } = tail
      if (from < first || through > view.lastIndex || from > through) return undefined
      return entries.slice(at + from - first, at + through - first + 1)
    },
    sliceBytes(from, maxBytes) {
      return from < tail.first || from > view.lastIndex ? undefined : sliceOfBytes(tail, from, maxBytes)
    },
  }
  refresh()
  return view
}

/** Binary-searches the runs of equal term, and returns the position of the one that contains a log index. */
function runAt(runs: readonly TermRun[], index: number): number {
  let low = 0
  let high = runs.length - 1
  while (low < high) {
    const middle = (low + high + 1) >> 1
    if ((runs[middle] as TermRun).firstIndex <= index) low = middle
    else high = middle - 1
  }
  return low
}

/** Returns the runs of equal term for the entries above `index`. There must be at least one such entry. */
function runsAfter(runs: readonly TermRun[], index: LogIndex): TermRun[] {
  const at = runAt(runs, index)
  const firstIndex = logIndex(index + 1)
  if (runs[at + 1]?.firstIndex === firstIndex) return runs.slice(at + 1)
  return [{ term: (runs[at] as TermRun).term, firstIndex }, ...runs.slice(at + 1)]
}

function configIn(entry: Entry): Config {
  const decoded = decodeConfigEntry(entry.data)
  invariant(
    decoded.ok,
    'config-entry-decodes',
    () => `entry ${entry.index}: ${decoded.ok ? '' : decoded.error.message}`,
  )
  return decoded.value.config
}
