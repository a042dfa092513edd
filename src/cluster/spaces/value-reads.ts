/**
 * Lets reads of available spaces take turns, because one answer can have thousands of elements. All reads of a turn
 * share a slice of time, and the rest wait for later turns. Each turn begins with one page of a set, if a page is asked
 * for, and goes on with single values, so that neither kind of read holds up the other. If a client asks for many
 * pages, other clients' pages are read between them.
 *
 * Nothing is read for a client that has gone, or that has not taken its earlier answers.
 */
import type { Result } from '../../platform/base/index.ts'
import { err, failure, workSlice } from '../../platform/base/index.ts'
import type { CausalCopy } from '../../replication/crdt/index.ts'
import type { World } from '../../platform/world/index.ts'

const SLICE = { maxMs: 5, maxSteps: 40 } as const
/** The largest number of reads that may wait. More are refused. */
const MAX_READS = 65_536

/** The client that gets the answer, as the port knows it. */
export type Reader = {
  /** An object that all calls of one connection share. */
  readonly client: object
  readonly cancelled: boolean
  hasRoom(callback: () => void): boolean
}

/** The reads of one copy. `done` is not called if the client has gone. Failures: too-many-requests, stopping. */
export type ValueReads = {
  readonly [kind in 'read' | 'list']: (
    ask: Parameters<CausalCopy[kind]>[0],
    reader: Reader,
    done: Parameters<CausalCopy[kind]>[1],
  ) => void
}

type ValueRead = {
  readonly copy: ReadableCopy
  readonly reader: Reader
  readonly isPage: boolean
  /**
   * Reads and answers, and then calls `ended`. That happens at once unless the copy is replacing its state by that of
   * another copy.
   */
  readonly run: (ended: () => void) => void
}

type ReadableCopy = Pick<CausalCopy, 'read' | 'list'>

/** Returns a function that makes the reads of one copy. The reads of all copies share the turns. */
export function createValueReads(world: Pick<World, 'clock' | 'endOfTurn'>): (copy: ReadableCopy) => ValueReads {
  const pages: ValueRead[] = []
  const values: ValueRead[] = []
  /**
   * Copies that cannot answer at the moment, with the reads that wait for them. Each copy has only one read under way,
   * whose answer shows that it can answer again.
   */
  const held = new Map<ReadableCopy, ValueRead[]>()
  /** The further pages that clients have asked for while their first one waits. */
  const later = new Map<object, ValueRead[]>()
  /** The number of all reads that wait, also those that wait for their client or their copy. */
  let waiting = 0
  let isDue = false

  const enter = (job: ValueRead): void => {
    const jobs = job.isPage ? pages : values
    jobs.push(job)
    if (isDue) return
    isDue = true
    world.endOfTurn(turn)
  }

  const turn = (): void => {
    isDue = false
    let [page, value] = [0, 0]
    const take = (): ValueRead | undefined => {
      const isPage = page < pages.length && (page === 0 || value === values.length)
      return isPage ? pages[page++] : values[value++]
    }
    const isDone = workSlice(world.clock.monotonicMs, SLICE, () => {
      const job = take()
      if (job !== undefined) start(job)
      return job === undefined
    })
    pages.splice(0, page)
    values.splice(0, value)
    if (isDone || isDue) return
    isDue = true
    world.endOfTurn(turn)
  }

  const start = (job: ValueRead): void => {
    const { copy, reader } = job
    if (reader.cancelled) return end(job)
    const others = held.get(copy)
    if (others !== undefined) return void others.push(job)
    if (!reader.hasRoom(() => enter(job))) return
    held.set(copy, [])
    job.run(() => {
      const jobs = held.get(copy) ?? []
      held.delete(copy)
      for (const one of jobs) enter(one)
      end(job)
    })
  }

  const end = ({ isPage, reader: { client } }: ValueRead): void => {
    waiting--
    if (!isPage) return
    const next = later.get(client)?.shift()
    if (next === undefined) later.delete(client)
    else enter(next)
  }

  return (copy) => {
    const add = <T>(
      isPage: boolean,
      reader: Reader,
      read: (done: (result: Result<T>) => void) => void,
      done: (result: Result<T>) => void,
    ): void => {
      if (waiting >= MAX_READS)
        return done(err(failure('too-many-requests', `${MAX_READS} reads of available spaces wait at this server`)))
      waiting++
      const run = (ended: () => void): void =>
        read((result) => {
          done(result)
          ended()
        })
      const job: ValueRead = { copy, reader, isPage, run }
      const others = isPage ? later.get(reader.client) : undefined
      if (others !== undefined) return void others.push(job)
      if (isPage) later.set(reader.client, [])
      return enter(job)
    }
    return {
      read: (cell, reader, done) => add(false, reader, (tell) => copy.read(cell, tell), done),
      list: (ask, reader, done) => add(true, reader, (tell) => copy.list(ask, tell), done),
    }
  }
}
