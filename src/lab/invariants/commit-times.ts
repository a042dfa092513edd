/** Records when writes took effect in each strong space, whether or not a client still waited for them. */
import type { ReplicaObserver } from '../../replication/replica/index.ts'

export interface CommitTimes {
  observer(space: number): ReplicaObserver
  /** The simulated times at which a replica of the space first reached a new revision, ascending. */
  of(space: number): readonly number[]
}

const ignore = (): void => {}

export function createCommitTimes(simulation: { readonly nowMs: number }): CommitTimes {
  const spaces = new Map<number, { revision: number; readonly timesMs: number[] }>()
  return {
    observer(space) {
      const latest = spaces.get(space) ?? { revision: 0, timesMs: [] }
      spaces.set(space, latest)
      return {
        started: ignore,
        ready: ignore,
        persisted: ignore,
        applied(_index, _engine, { revision }) {
          if (revision <= latest.revision) return
          latest.revision = revision
          latest.timesMs.push(simulation.nowMs)
        },
      }
    },
    of: (space) => spaces.get(space)?.timesMs ?? [],
  }
}
