/**
 * Schedules reads of available spaces in time slices, because a set page can have thousands of elements. Each turn
 * reads one page first, then single values, so neither kind starves. Clients' pages are interleaved.
 *
 * Reads are skipped for cancelled calls, and deferred while a client has unread responses.
 */
import { err, failure, workSlice, type Result } from '../../platform/base/index.ts'
import type { CrdtReplica } from '../../replication/crdt/index.ts'
import type { World } from '../../platform/world/index.ts'

const SLICE = { maxMs: 5, maxSteps: 40 } as const
/** Maximum pending reads of available spaces. Further ones are rejected. */
const MAX_READS = 65_536

/** The client call that receives a read's result. */
export type Reader = {
  /** Identifies the client's connection. */
  readonly client: object
  readonly cancelled: boolean
  hasRoom(callback: () => void): boolean
}

/** A replica's scheduled reads. `done` is not called for a cancelled call. Errors: too-many-requests, stopping. */
export type ValueReads = {
  readonly [kind in 'read' | 'list']: (
    request: Parameters<CrdtReplica[kind]>[0],
    reader: Reader,
    done: Parameters<CrdtReplica[kind]>[1],
  ) => void
}

type ValueRead = {
  readonly replica: ReadableReplica
  readonly reader: Reader
  readonly isPage: boolean
  /** Runs the read, then calls `ended`: synchronously, unless the replica is receiving a full state transfer. */
  readonly run: (onDone: () => void) => void
}

type ReadableReplica = Pick<CrdtReplica, 'read' | 'list'>

/** Creates one scheduler for all replicas, and returns a factory for each replica's reads. */
export function createValueReads(world: Pick<World, 'clock' | 'endOfTurn'>): (replica: ReadableReplica) => ValueReads {
  const pages: ValueRead[] = []
  const values: ValueRead[] = []
  /** Per replica with a read in flight, the reads queued behind it. */
  const queuedByReplica = new Map<ReadableReplica, ValueRead[]>()
  /** For each client, its reads of set pages that are queued behind the one in progress. */
  const queuedPages = new Map<object, ValueRead[]>()
  /** Number of pending reads, including those blocked on a client or replica. */
  let pendingCount = 0
  let isScheduled = false

  const enqueue = (job: ValueRead): void => {
    const jobs = job.isPage ? pages : values
    jobs.push(job)
    if (isScheduled) return
    isScheduled = true
    world.endOfTurn(turn)
  }

  const turn = (): void => {
    isScheduled = false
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
    if (isDone || isScheduled) return
    isScheduled = true
    world.endOfTurn(turn)
  }

  const start = (job: ValueRead): void => {
    const { replica, reader } = job
    if (reader.cancelled) return end(job)
    const others = queuedByReplica.get(replica)
    if (others !== undefined) return void others.push(job)
    if (!reader.hasRoom(() => enqueue(job))) return
    queuedByReplica.set(replica, [])
    job.run(() => {
      const jobs = queuedByReplica.get(replica) ?? []
      queuedByReplica.delete(replica)
      for (const queued of jobs) enqueue(queued)
      end(job)
    })
  }

  const end = ({ isPage, reader: { client } }: ValueRead): void => {
    pendingCount--
    if (!isPage) return
    const next = queuedPages.get(client)?.shift()
    if (next === undefined) queuedPages.delete(client)
    else enqueue(next)
  }

  return (replica) => {
    const add = <T>(
      isPage: boolean,
      reader: Reader,
      read: (done: (result: Result<T>) => void) => void,
      done: (result: Result<T>) => void,
    ): void => {
      if (pendingCount >= MAX_READS)
        return done(
          err(
            failure(
              'too-many-requests',
              `cannot start the read: ${MAX_READS} reads of available spaces already wait at this server, which is the limit`,
            ),
          ),
        )
      pendingCount++
      const run = (onDone: () => void): void =>
        read((result) => {
          done(result)
          onDone()
        })
      const job: ValueRead = { replica, reader, isPage, run }
      const others = isPage ? queuedPages.get(reader.client) : undefined
      if (others !== undefined) return void others.push(job)
      if (isPage) queuedPages.set(reader.client, [])
      return enqueue(job)
    }
    return {
      read: (entryKey, reader, done) => add(false, reader, (callback) => replica.read(entryKey, callback), done),
      list: (request, reader, done) => add(true, reader, (callback) => replica.list(request, callback), done),
    }
  }
}
