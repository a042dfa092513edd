/** Records each server's Raft state during a run: role, term and log indexes. */
import type { Entry, Role } from '../../raft/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import { describeEntry } from './labels.ts'

export type ServerPicture = {
  readonly atMs: number
  /** The server's Raft role, or `down` if its process is not running. */
  readonly role: Role | 'down'
  readonly term: number
  readonly commit: number
  readonly applied: number
  readonly durable: number
  /** `last` is the last log index. `runs` lists the term ranges as `first index/term`; the first may be compacted. */
  readonly last: number
  readonly runs: string
}

export interface ServerStates {
  /** Each server's Raft states, in chronological order. */
  readonly states: ReadonlyMap<string, readonly ServerPicture[]>
  /** A label for each Raft log entry, keyed by `index/term`. */
  readonly entries: ReadonlyMap<string, string>
  observer(server: string): ReplicaObserver
  down(server: string): void
}

/** How many of a log's latest term ranges are shown. */
const MAX_TERM_RANGES = 12

type TermRange = { readonly first: number; readonly term: number }

export function createServerStates(nowMs: () => number): ServerStates {
  const states = new Map<string, ServerPicture[]>()
  const entries = new Map<string, string>()

  const add = (server: string, changes: Partial<ServerPicture>): void => {
    const list = states.get(server) ?? []
    states.set(server, list)
    const before = list.at(-1) ?? NOTHING
    const next = { ...before, ...changes, atMs: nowMs() }
    const isSame = (Object.keys(changes) as (keyof ServerPicture)[]).every((name) => before[name] === next[name])
    if (isSame && list.length > 0) return
    // Drop a server state of zero duration, which the viewer could not show.
    if (before.atMs === next.atMs && list.length > 0) list.pop()
    list.push(next)
  }

  return {
    states,
    entries,
    down: (server) => add(server, { role: 'down' }),
    observer(server) {
      let runs: TermRange[] = []
      const lasts = new Map<number, number>()
      const append = ({ index, term, type, data }: Entry): void => {
        runs = runs.filter(({ first }) => first < index)
        if (runs.at(-1)?.term !== term) runs.push({ first: index, term })
        const name = `${index}/${term}`
        if (!entries.has(name)) entries.set(name, describeEntry({ type, data }))
      }
      const shown = (): string =>
        runs
          .slice(-MAX_TERM_RANGES)
          .map(({ first, term }) => `${first}/${term}`)
          .join(' ')
      return {
        started(_self, { hardState, snapshot, termRuns, lastIndex, applied }) {
          runs = [
            ...(snapshot.index > 0 ? [{ first: snapshot.index, term: snapshot.term }] : []),
            ...termRuns.map(({ firstIndex, term }) => ({ first: firstIndex, term })),
          ]
          const commit = Math.max(hardState.commit, applied)
          const log = { commit, applied, durable: lastIndex, last: lastIndex, runs: shown() }
          add(server, { role: 'follower', term: hardState.term, ...log })
        },
        ready(ready, { role, term, commit, lastIndex }) {
          if (ready.snapshot !== undefined) runs = [{ first: ready.snapshot.index, term: ready.snapshot.term }]
          for (const entry of ready.entries) append(entry)
          lasts.set(ready.number, lastIndex)
          add(server, { role, term, commit, last: lastIndex, runs: shown() })
        },
        persisted(number) {
          const durable = lasts.get(number)
          for (const one of lasts.keys()) if (one <= number) lasts.delete(one)
          if (durable !== undefined) add(server, { durable })
        },
        applied: (applied) => add(server, { applied }),
      }
    },
  }
}

const NOTHING: ServerPicture = {
  atMs: 0,
  role: 'down',
  term: 0,
  commit: 0,
  applied: 0,
  durable: 0,
  last: 0,
  runs: '',
}
