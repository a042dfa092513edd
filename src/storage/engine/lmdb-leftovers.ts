/** The files that defragmentation has superseded or left unfinished, until they are removed. */
import { ok, type Done, type Result } from '../../platform/base/index.ts'
import type { Disk, Leftovers } from '../../platform/world/index.ts'
import { LOCK } from './lmdb-databases.ts'

export interface LeftoverFiles extends Leftovers {
  /** Adds a closed data file and its lock. */
  add(name: string): void
  /** Frees a name for a new data file. Calls back once no removal that could hit that file is in flight. */
  reuse(name: string, done: () => void): void
  whenIdle(done: () => void): void
}

export function createLeftoverFiles(disk: Disk, directory: string, found: readonly string[]): LeftoverFiles {
  const names = new Set(found)
  let inFlight = 0
  const waiting: (() => void)[] = []

  const whenIdle = (done: () => void): void => (inFlight === 0 ? done() : void waiting.push(done))

  /** Continues after an error, so that one file cannot keep the others. */
  const removeEach = (rest: readonly string[], outcome: Result<void>, done: Done<void>): void => {
    const [name, ...others] = rest.filter((each) => names.has(each))
    if (name === undefined) return done(outcome)
    return disk.remove(`${directory}/${name}`, (removed) => {
      const isGone = removed.ok || removed.error.code === 'not-found'
      if (isGone) names.delete(name)
      removeEach(others, isGone ? outcome : removed, done)
    })
  }

  return {
    whenIdle,
    dataFiles: () => [...names].filter((name) => !name.endsWith(LOCK)),
    add: (name) => void names.add(name).add(`${name}${LOCK}`),
    reuse(name, done) {
      names.delete(name)
      names.delete(`${name}${LOCK}`)
      whenIdle(done)
    },
    remove(done) {
      inFlight++
      removeEach([...names], ok(), (outcome) => {
        inFlight--
        if (inFlight === 0) for (const resume of waiting.splice(0)) resume()
        done(outcome)
      })
    },
  }
}
