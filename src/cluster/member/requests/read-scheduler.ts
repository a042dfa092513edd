/**
 * Schedules range reads in time slices, so that a long read does not block others.
 *
 * All reads share one slice per turn. New reads run first, then long ones round-robin, at least one per turn. Memory is
 * bounded: a read waits while its client has unread responses, each client runs one long read at a time, and if the partial
 * results of all spaces grow too large, only the largest proceeds. A read with a sink holds one slice of its response at a
 * time, and waits until the client has read it.
 */
import { err, failure, type Result } from '../../../platform/base/index.ts'
import { checkReadInShard, type Answer, type Replica, type SlicedRange } from '../../../replication/replica/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { MAX_PAGE_RECORDS } from '../../../protocol/wire/index.ts'
import type { MemoryBudget } from '../memory-budget.ts'
import type { RangeSink, Read } from '../requests.ts'
import type { Users } from '../users/users.ts'
import type { Traffic } from './traffic.ts'

/** Time budget for all reads of a turn, and the records read between clock checks. */
const SLICE_MS = 5
const RECORDS_PER_STEP = 250
/**
 * Maximum read steps per turn. The time budget is not enough, because the simulator's clock does not advance within a
 * turn.
 */
const STEPS_PER_SLICE = 40
/** Maximum queued and running reads. Further ones are rejected. */
const MAX_READS = 65_536
/** A sliced range fails if its client takes longer than this to read one slice. */
const MAX_STALL_MS = 30_000
/** Sliced ranges of one client that may run beside its long read. Their slices fit the connection's output limit. */
const MAX_STREAMING = 16

const SELECT_TOO_LARGE = failure(
  'invalid-request',
  'the query needs more memory than this server has for one: narrow it with where, or raise the option memoryBytes',
)

export type ReadSource = Pick<Replica, 'bounds' | 'splits'> & {
  readonly store: Pick<Replica['store'], 'read' | 'readSliced'>
}

type OpenRead = {
  readonly read: Read
  readonly done: (result: Result<Answer>) => void
  deadlineMs: number
  /**
   * True if the read needs more than one step of `RECORDS_PER_STEP` records. Each client runs one such read at a time.
   */
  isLong: boolean
  store: ReadSource['store']
  cursor: ReturnType<ReadSource['store']['read']>
  /** The same cursor, if the response may go to the read's sink. */
  sliced: SlicedRange | undefined
  /** True once a slice was written. The read can then no longer restart. */
  hasWritten: boolean
  /** True once the read has made way for its client's next long read, because it waited for the client or is a small select. */
  isStreaming: boolean
  heldBytes: number
}

/**
 * The partial results in all spaces of a server, which share its heap. The largest read may exceed `heldReadBytes` by
 * mvcc's `MAX_RESPONSE_BYTES`, or by `maxSelectBytes`.
 */
export type ReadMemory = Pick<MemoryBudget, 'heldReadBytes' | 'maxSelectBytes'> & {
  heldBytes: number
  readonly holders: Set<KeyReads>
}

export const createReadMemory = ({
  heldReadBytes,
  maxSelectBytes,
}: Pick<MemoryBudget, 'heldReadBytes' | 'maxSelectBytes'>): ReadMemory => ({
  heldReadBytes,
  maxSelectBytes,
  heldBytes: 0,
  holders: new Set(),
})

type KeyReadsContext = {
  readonly memory: ReadMemory
  readonly world: Pick<World, 'clock' | 'endOfTurn'>
  readonly source: ReadSource
  readonly users: Pick<Users, 'refusalOfRead'>
  /** Caps a client's deadline by the request timeout, counted from now. */
  readonly deadline: (requestedMs: number) => number
  readonly traffic: Traffic
}

export type KeyReads = KeyReadsContext & {
  /** Range reads since startup. */
  ranges: number
  /** FIFO queue of reads that have not started. */
  queued: OpenRead[]
  /** FIFO queue of partly completed reads. */
  running: OpenRead[]
  /** Number of reads waiting for their client to consume earlier responses, or for its running long read to finish. */
  parked: number
  /** Per client, the long reads queued behind its running one. */
  readonly queuedLongReads: Map<object, OpenRead[]>
  /** Per client, the number of reads with `isStreaming`. */
  readonly streaming: Map<object, number>
  heldBytes: number
  /** When this turn's first read started, if any, and how many read steps the turn has left. */
  sliceStartMs: number | undefined
  stepsLeft: number
  isClosed: boolean
  /** Continues queued reads at the end of a turn. */
  readonly resume: () => void
}

export function createKeyReads(context: KeyReadsContext): KeyReads {
  const reads: KeyReads = {
    ...context,
    ranges: 0,
    queued: [],
    running: [],
    parked: 0,
    queuedLongReads: new Map(),
    streaming: new Map(),
    heldBytes: 0,
    sliceStartMs: undefined,
    stepsLeft: STEPS_PER_SLICE,
    isClosed: false,
    resume: () => continueReads(reads),
  }
  return reads
}

export function startKeyRead(
  reads: KeyReads,
  read: Read,
  deadlineMs: number,
  done: (result: Result<Answer>) => void,
): void {
  if (openKeyReads(reads) >= MAX_READS)
    return done(
      err(
        failure(
          'too-many-requests',
          `cannot start the read: this server already has ${MAX_READS} open reads, which is the limit`,
        ),
      ),
    )
  // Authorize range reads up front, so a forbidden one costs no work. Point reads are cheap, and are checked only at
  // the end.
  const refusal = isPointRead(read) ? undefined : reads.users.refusalOfRead(read.caller, read.request)
  if (refusal !== undefined) return done(err(refusal))
  reads.ranges++
  const { store } = reads.source
  const sliced = openSliced(store, read)
  const cursor = sliced ?? store.read(read.request)
  return beginOrQueue(reads, {
    read,
    done,
    deadlineMs,
    isLong: false,
    store,
    cursor,
    sliced,
    hasWritten: false,
    isStreaming: false,
    heldBytes: 0,
  })
}

function openSliced(store: ReadSource['store'], { request, sink }: Read): SlicedRange | undefined {
  if (sink === undefined || 'compare' in request || 'nowMs' in request || 'indexCall' in request) return undefined
  return store.readSliced(request, sink.needsSize)
}

/** Discards the partial result, and opens the read again on the current store. */
function restart(reads: KeyReads, job: OpenRead): void {
  job.sliced?.close()
  job.store = reads.source.store
  job.sliced = openSliced(job.store, job.read)
  job.cursor = job.sliced ?? job.store.read(job.read.request)
}

/** The number of queued and running reads. */
export function openKeyReads({ queued, running, parked }: KeyReads): number {
  return queued.length + running.length + parked
}

/** A space that holds nothing may take a step, so that its short reads never wait for another space. */
function isOverMemoryLimit({ heldBytes, memory }: KeyReads): boolean {
  return heldBytes > 0 && memory.heldBytes > memory.heldReadBytes
}

/** Whether this turn's time budget for reads allows another step. */
function hasTime(reads: KeyReads): boolean {
  const { world, sliceStartMs } = reads
  if (sliceStartMs !== undefined) return reads.stepsLeft > 0 && world.clock.monotonicMs() - sliceStartMs < SLICE_MS
  reads.sliceStartMs = world.clock.monotonicMs()
  reads.stepsLeft = STEPS_PER_SLICE
  world.endOfTurn(reads.resume)
  return true
}

function beginOrQueue(reads: KeyReads, job: OpenRead): void {
  if (hasTime(reads)) begin(reads, job)
  else reads.queued.push(job)
}

/** Starts a read, unless its client has unread responses or partial results already use too much memory. */
function begin(reads: KeyReads, job: OpenRead): void {
  if (!isPointRead(job.read) && isOverMemoryLimit(reads)) return void reads.queued.push(job)
  const hasRoom = job.read.hasRoom(() => {
    reads.parked--
    // Restart the timeout: the read was only waiting for its client to consume responses.
    job.deadlineMs = reads.deadline(job.read.deadlineMs)
    beginOrQueue(reads, job)
  })
  if (hasRoom) advance(reads, job)
  else reads.parked++
}

/** Reads the next batch of records for a request, and requeues the request if it is unfinished. */
function advance(reads: KeyReads, job: OpenRead): void {
  const { sink } = job.read
  const result = stepRead(reads, job)
  if (result !== undefined) return finish(reads, job, result)
  const isBlocked = sink !== undefined && job.isLong && !writeSlice(job, sink) && !job.read.cancelled()
  setHeldBytes(reads, job, job.cursor.sizeBytes())
  return isBlocked ? waitForClient(reads, job, sink) : requeue(reads, job)
}

/** Writes the next slice, if one is ready. Returns false under backpressure. */
function writeSlice(job: OpenRead, sink: RangeSink): boolean {
  const slice = job.sliced?.take()
  if (slice === undefined) return true
  job.hasWritten = true
  return sink.write(slice)
}

/** Lets the next long read of its client run beside this one. */
function makeWay(reads: KeyReads, job: OpenRead): void {
  const { client } = job.read
  const streaming = reads.streaming.get(client) ?? 0
  if (job.isStreaming || streaming >= MAX_STREAMING) return
  job.isStreaming = true
  reads.streaming.set(client, streaming + 1)
  startNextLongRead(reads, client)
}

/** A table's report reads much and returns little, and an application has one client for all its requests. */
const isSmallSelect = ({ request }: Read): boolean =>
  'select' in request && (request.select.goal.type !== 'rows' || request.select.goal.sortedLimit <= MAX_PAGE_RECORDS)

/** Parks a read until its client has read the last slice. One slow stream must not delay the connection's others. */
function waitForClient(reads: KeyReads, job: OpenRead, sink: RangeSink): void {
  makeWay(reads, job)
  reads.parked++
  let isWaiting = true
  const stallTimer = reads.world.clock.setTimer(MAX_STALL_MS, () => {
    isWaiting = false
    reads.parked--
    finish(reads, job, err(failure('timed-out', `the client has not read the range for ${MAX_STALL_MS} ms`)))
    hasTime(reads)
  })
  sink.whenWritable(() => {
    if (!isWaiting) return
    stallTimer.cancel()
    reads.parked--
    reads.running.push(job)
    hasTime(reads)
  })
}

function finish(reads: KeyReads, job: OpenRead, result: Result<Answer>): void {
  const { read } = job
  setHeldBytes(reads, job, 0)
  job.sliced?.close()
  if (result.ok) reads.traffic.send(result.value.body.length)
  // Check read permission again at the end, as it may have been revoked. A denial takes precedence over any other
  // error.
  const refusal = reads.users.refusalOfRead(read.caller, read.request)
  job.done(refusal === undefined ? result : err(refusal))
  if (job.isStreaming) {
    const others = (reads.streaming.get(read.client) ?? 1) - 1
    if (others === 0) reads.streaming.delete(read.client)
    else reads.streaming.set(read.client, others)
  } else if (job.isLong) startNextLongRead(reads, read.client)
}

/** Reads the next `RECORDS_PER_STEP` records. Returns the response, or undefined if more remain. */
function stepRead(reads: KeyReads, job: OpenRead): Result<Answer> | undefined {
  if (reads.isClosed) return err(failure('stopping', 'cannot complete the read: this server is shutting down'))
  if (job.read.cancelled()) return err(failure('timed-out', 'the client cancelled the read'))
  const { store, bounds, splits } = reads.source
  // A split may have moved keys out of this shard since the read began, and they must not be reported as absent.
  const misplaced = bounds === undefined ? undefined : checkReadInShard({ bounds, splits }, job.read.request)
  if (misplaced !== undefined) return err(misplaced)
  if (store !== job.store) {
    if (job.hasWritten) return err(failure('stale', 'a Raft snapshot replaced this replica during the read'))
    restart(reads, job)
  }
  reads.stepsLeft--
  reads.traffic.read(job.read.request)
  if (job.sliced !== undefined && job.isLong) {
    // Slices leave before the final permission check.
    const refusal = reads.users.refusalOfRead(job.read.caller, job.read.request)
    if (refusal !== undefined) return err(refusal)
  }
  if (job.cursor.step(RECORDS_PER_STEP)) return job.cursor.result()
  if ('select' in job.read.request && job.cursor.sizeBytes() > reads.memory.maxSelectBytes) return err(SELECT_TOO_LARGE)
  // A read that is under way takes as long as its client allows: it may count millions of keys, or skip tombstones.
  const deadlineMs = Number.isFinite(job.read.deadlineMs) ? job.read.deadlineMs : job.deadlineMs
  if (reads.world.clock.monotonicMs() <= deadlineMs || job.sliced?.isLarge() === true) return undefined
  return err(failure('timed-out', 'the range was not read before the deadline: request fewer keys, or allow more time'))
}

function setHeldBytes(reads: KeyReads, job: OpenRead, heldBytes: number): void {
  if (heldBytes === job.heldBytes) return
  const { memory } = reads
  reads.heldBytes += heldBytes - job.heldBytes
  memory.heldBytes += heldBytes - job.heldBytes
  if (reads.heldBytes > 0) memory.holders.add(reads)
  else memory.holders.delete(reads)
  job.heldBytes = heldBytes
}

function requeue(reads: KeyReads, job: OpenRead): void {
  const { client } = job.read
  const others = reads.queuedLongReads.get(client)
  if (others === undefined && !job.isStreaming) {
    reads.queuedLongReads.set(client, [])
    job.isLong = true
  }
  if (job.isLong && isSmallSelect(job.read)) makeWay(reads, job)
  if (job.isLong) return void reads.running.push(job)
  // The client already has a long read running. Discard this one's partial result, so that it holds no memory while it
  // waits.
  setHeldBytes(reads, job, 0)
  restart(reads, job)
  reads.parked++
  others?.push(job)
  return undefined
}

/** Starts the client's next long read. */
function startNextLongRead(reads: KeyReads, client: object): void {
  const next = reads.queuedLongReads.get(client)?.shift()
  if (next === undefined) return void reads.queuedLongReads.delete(client)
  reads.parked--
  next.isLong = true
  next.deadlineMs = reads.deadline(next.read.deadlineMs)
  reads.queued.push(next)
  return undefined
}

function continueReads(reads: KeyReads): void {
  reads.sliceStartMs = undefined
  if (reads.queued.length + reads.running.length === 0) return
  const longest = isOverMemoryLimit(reads) ? takeLargest(reads) : reads.running.shift()
  hasTime(reads)
  if (longest !== undefined) advance(reads, longest)
  const batch = reads.queued
  reads.queued = []
  let next = 0
  while (next < batch.length && hasTime(reads)) begin(reads, batch[next++] as OpenRead)
  reads.queued = [...batch.slice(next), ...reads.queued]
  next = 0
  while (next < reads.running.length && !isOverMemoryLimit(reads) && hasTime(reads))
    advance(reads, reads.running[next++] as OpenRead)
  reads.running = reads.running.slice(next)
}

/** Takes the running read with the server's largest partial result, unless another space has it. */
function takeLargest({ running, memory }: KeyReads): OpenRead | undefined {
  let largest: OpenRead | undefined
  for (const holder of memory.holders)
    for (const job of holder.running) if (job.heldBytes > (largest?.heldBytes ?? -1)) largest = job
  const at = largest === undefined ? -1 : running.indexOf(largest)
  return at < 0 ? undefined : running.splice(at, 1)[0]
}

function isPointRead({ request }: Read): boolean {
  return !('compare' in request || 'nowMs' in request) && request.rangeEnd.length === 0
}
