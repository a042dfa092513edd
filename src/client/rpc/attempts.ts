/** The state machine of one in-flight call and its attempts. `retry-policy.ts` has the retry policy that it implements. */
import { EMPTY, failure, jitteredBackoffMs, SkeinError, type Failure } from '../../platform/base/index.ts'
import { GRPC_STATUS, type Metadata } from '../../protocol/http/index.ts'
import { TRUST_CLOCKS_METADATA } from '../../protocol/wire/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import type { InvokerDependencies, CallRequest, AttemptResult } from './retry-types.ts'
import type { AttemptOutcome } from './balancer.ts'
import { cancelled, CLOSED } from './cancellation.ts'
import type { WriteTracker } from './write-tracker.ts'
import type { CallResult, ServerIdentity, ServerConnection } from './connection.ts'
import type { DirectServer } from './direct-connections.ts'
import { HANDOVER_ERRORS } from './opened-store.ts'
import { classifyFailure, type Verdict } from './classify-error.ts'

/**
 * A call also tries another server after this long without a response: the first may not know that it lost its leader.
 */
const LATE_AFTER_MS = 1_000
/** How long a call keeps retrying `no-leader` errors. Longer than an election takes once the servers are connected. */
const ELECTION_MS = 3_000
/** After a write is rejected, how long to wait for an earlier attempt that is still in flight. */
const IN_FLIGHT_GRACE_MS = 500
const BACKOFF = { firstMs: 10, longestMs: 500 } as const
/** How often a write gets a new deduplication session, after the cluster evicted its own, before it fails. */
const MAX_NEW_SESSIONS = 3
/** The server index of an attempt on a direct connection. It precedes the rounds over the endpoints. */
const DIRECT = -1
export const CANCELLED_MESSAGE = 'the call was cancelled by its AbortSignal'

/** An event in a call's life cycle. `serverIndex` is the server's index in `InvokerDependencies.connections`. */
type Event =
  | { readonly type: 'ended'; readonly serverIndex: number; readonly end: AttemptResult }
  | { readonly type: 'silent'; readonly serverIndex: number }
  | { readonly type: 'slow'; readonly serverIndex: number; readonly searching: CallResult | undefined }
  /** No response within `LATE_AFTER_MS` of the last attempt's start. */
  | { readonly type: 'late' }
  /** The hedging delay has passed, so the read may also be sent to a second server. */
  | { readonly type: 'hedge' }
  /** A backoff or grace period has elapsed. */
  | { readonly type: 'go' }
  | { readonly type: 'aborted' }

type Attempt = {
  readonly withdraw: () => boolean
  readonly beganMs: number
  /**
   * The attempt's server is slow or does not answer PINGs. The attempt stays open, but others start as if it were lost.
   */
  isSuspect: boolean
}

type FailedVerdict = Pick<Verdict, 'error' | 'retry' | 'failsFast'>

type RunningCall = {
  readonly world: World
  readonly dependencies: InvokerDependencies
  readonly request: CallRequest
  readonly writeTracker: WriteTracker
  /** Returns the call's gRPC metadata for a server, or undefined if the call must not be sent there. */
  readonly choose: (server: ServerIdentity) => Metadata | undefined
  readonly isClosed: () => boolean
  readonly events: Queue<Event>
  readonly startedMs: number
  direct: DirectServer | undefined
  /** In-flight attempts, by server index. */
  readonly running: Map<number, Attempt>
  /** The indexes of the servers that the call has tried since its last backoff. */
  readonly tried: Set<number>
  /** The number of consecutive unreachable or leaderless servers. */
  consecutiveUnavailable: number
  /** The last rejection by a reachable server, reported in preference to `unreachable`. */
  lastRejection: Failure | undefined
  /** The error of a server that was still looking for the space's replicas. Reported if no server rejected the call. */
  search: { readonly serverIndex: number; readonly error: Failure } | undefined
  lastError: Failure | undefined
  backoffs: number
  newSessions: number
  timer: Timer | undefined
  /** Cancels this call's wait for a token from the retry budget. */
  cancelBudgetWait: (() => void) | undefined
  lateTimer: Timer | undefined
  /** A final rejection of a write, held back while an earlier attempt may still be applied. */
  heldRejection: { readonly serverIndex: number; readonly verdict: FailedVerdict } | undefined
}

/** Runs a call's attempts until one is definitive. Rejects with `SkeinError`. */
export async function runAttempts(
  world: World,
  dependencies: InvokerDependencies,
  initial: Pick<RunningCall, 'request' | 'writeTracker' | 'isClosed'> & { readonly metadata: Metadata },
): Promise<Uint8Array> {
  const { request, writeTracker, metadata, isClosed } = initial
  const { signal, writes, trustsClocks = false } = request
  const ofRead = trustsClocks ? new Map([...metadata, [TRUST_CLOCKS_METADATA, '1']]) : metadata
  // Do not build the call's state with an object spread: that makes each RPC four times slower.
  const call: RunningCall = {
    world,
    dependencies,
    request,
    writeTracker,
    choose: writes ? (server) => writeTracker.choose(server) : () => ofRead,
    isClosed,
    events: createQueue(),
    startedMs: world.clock.monotonicMs(),
    direct: undefined,
    running: new Map(),
    tried: new Set(),
    consecutiveUnavailable: 0,
    lastRejection: undefined,
    search: undefined,
    lastError: undefined,
    backoffs: 0,
    newSessions: 0,
    timer: undefined,
    cancelBudgetWait: undefined,
    lateTimer: undefined,
    heldRejection: undefined,
  }
  let hedgeTimer: Timer | undefined
  const unsubscribe = dependencies.signals.on(signal, () => call.events.push({ type: 'aborted' }))
  dependencies.openedStore?.onCallBegin()
  try {
    if (isClosed()) return fail(call, CLOSED)
    // The caller's signal may have been aborted while the auth token was being fetched.
    if (signal?.aborted === true) throw cancelled('the call', signal)
    call.direct = dependencies.firstServer?.direct?.(writes, trustsClocks)
    const first = call.direct === undefined ? dependencies.firstServer?.first(writes, trustsClocks) : DIRECT
    if (first === undefined) startAnother(call)
    else start(call, first)
    const hedgeMs = writes ? undefined : dependencies.hedging.delayMs()
    if (hedgeMs !== undefined) hedgeTimer = world.clock.setTimer(hedgeMs, () => call.events.push({ type: 'hedge' }))
    for (;;) {
      const response = afterEvent(call, await call.events.next())
      if (response !== undefined) return response
    }
  } finally {
    dependencies.openedStore?.onCallEnd()
    call.timer?.cancel()
    call.cancelBudgetWait?.()
    call.lateTimer?.cancel()
    hedgeTimer?.cancel()
    unsubscribe()
    withdrawAll(call, 'withdrawn')
  }
}

/** Handles an event. Returns the response once there is one, or throws if the call has failed. */
function afterEvent(call: RunningCall, event: Event): Uint8Array | undefined {
  const { dependencies, running, tried } = call
  if (call.isClosed() && event.type !== 'ended') return fail(call, CLOSED)
  switch (event.type) {
    case 'ended':
      return afterEnd(call, event.serverIndex, event.end)
    case 'silent':
      if (event.serverIndex === DIRECT) call.direct?.failed()
      else dependencies.balancer.failed(event.serverIndex)
      return suspect(call, event.serverIndex, 'is silent')
    case 'slow':
      noteSearch(call, event.serverIndex, event.searching)
      return afterSlowness(call, event.serverIndex)
    case 'late':
      for (const serverIndex of Array.from(running.keys())) suspect(call, serverIndex, 'has not answered yet')
      return undefined
    case 'hedge':
      if (running.size === 1 && tried.size < dependencies.connections.length && dependencies.hedging.tryHedge())
        startAnother(call)
      return undefined
    case 'go':
      if (call.heldRejection !== undefined) return fail(call, call.heldRejection.verdict.error)
      // Do not retry a write past its deadline: the new attempt's timeout would mask why the write was rejected.
      if (call.request.writes && running.size === 0 && call.lastError !== undefined && isPastDeadline(call))
        return fail(call, reasonOf(call, call.lastError))
      if (!isLive(call) && !startAnother(call) && running.size === 0) retryCall(call, 'later', false)
      return undefined
    case 'aborted':
      return afterAbort(call)
    default:
      return event satisfies never
  }
}

function afterEnd(call: RunningCall, serverIndex: number, end: AttemptResult): Uint8Array | undefined {
  const { world, dependencies, request, writeTracker } = call
  if (end.ok) {
    settle(call, serverIndex, 'answered')
    if (!isLive(call)) dependencies.firstServer?.onResponse?.(serverIndex)
    dependencies.retries.succeeded()
    withdrawAll(call, 'outrun')
    // Measure read latency from the call's start, not the hedge's, or the p95 would sink and ever more reads be hedged.
    if (!request.writes) dependencies.hedging.recordLatency(world.clock.monotonicMs() - call.startedMs)
    return end.value
  }
  const { verdict } = end
  if (!verdict.isServerHealthy) settle(call, serverIndex, 'failed')
  else settle(call, serverIndex, verdict.retry === 'never' ? 'answered' : 'refused')
  writeTracker.ended(serverIndex)
  if (verdict.mayHaveEffect) writeTracker.mayHaveEffect(verdict.error)
  // Every attempt in flight may still be applied, so the write neither gets a new session nor counts as rejected.
  for (const other of request.writes ? call.running.keys() : [])
    writeTracker.isInFlight(
      other,
      failure('outcome-unknown', `${connectionOf(call, other).address} has not answered yet`),
    )
  if (call.isClosed()) return fail(call, CLOSED)
  return call.heldRejection === undefined ? afterFailure(call, serverIndex, verdict) : afterGracePeriod(call)
}

/** Handles a failed attempt: retries, or throws if the call has failed. */
function afterFailure(call: RunningCall, serverIndex: number, { error, retry, failsFast }: FailedVerdict): undefined {
  const { world, dependencies, request, writeTracker } = call
  if (error.code === 'session-stale' && writeTracker.open === undefined && call.newSessions++ < MAX_NEW_SESSIONS) {
    // The cluster has evicted the write's deduplication session. Nothing was written, so retrying in a new one is safe.
    writeTracker.renew()
    connectionOf(call, serverIndex).resetHandshake()
    start(call, serverIndex)
    return undefined
  }
  call.lastError = error
  call.consecutiveUnavailable = failsFast && serverIndex !== DIRECT ? call.consecutiveUnavailable + 1 : 0
  // A missing leader explains the failure better than the dead server that happens to be tried last.
  if (error.code !== 'unreachable') call.lastRejection = failsFast || error.code === 'no-leader' ? error : undefined
  const isLost = writeTracker.open !== undefined && !writeTracker.isRepeatable
  // Do not fail fast on `no-leader` at first: servers that have just reconnected need time to elect one.
  const mayHandOver = dependencies.openedStore !== undefined
  const mayElect = (dependencies.connections.length > 1 || mayHandOver) && error.code === 'no-leader'
  const isHandover = mayHandOver && HANDOVER_ERRORS.has(error.code) && call.lastRejection === undefined
  const isPatient = isHandover || (mayElect && world.clock.monotonicMs() - call.startedMs < ELECTION_MS)
  const isClusterDown =
    writeTracker.open === undefined &&
    call.consecutiveUnavailable >= dependencies.connections.length &&
    call.running.size === 0 &&
    !isPatient
  if (retry === 'never' && request.writes && call.running.size > 0 && !isPastDeadline(call)) {
    call.heldRejection = { serverIndex, verdict: { error, retry, failsFast } }
    // A younger attempt needs as long to be rejected as this one did.
    const tookMs = isLive(call) ? world.clock.monotonicMs() - call.startedMs : 0
    retryAfter(call, tookMs + IN_FLIGHT_GRACE_MS)
    return undefined
  }
  if (retry === 'never' || isPastDeadline(call) || isLost || isClusterDown) return fail(call, reasonOf(call, error))
  if (!isLive(call)) retryCall(call, retry, !failsFast && !isHandover)
  return undefined
}

const isPastDeadline = ({ world, request }: RunningCall): boolean => world.clock.monotonicMs() >= request.deadlineMs

/** Chooses the error to report for a failed call, preferring a reachable server's rejection to `unreachable`. */
const reasonOf = ({ lastRejection, search }: RunningCall, error: Failure): Failure =>
  error.code === 'unreachable' ? (lastRejection ?? search?.error ?? error) : error

/** Handles a write's rejection that was held back for its in-flight attempts, once those have failed too. */
function afterGracePeriod(call: RunningCall): undefined {
  const { heldRejection, running } = call
  if (heldRejection === undefined || running.size > 0) return
  call.timer?.cancel()
  call.heldRejection = undefined
  afterFailure(call, heldRejection.serverIndex, heldRejection.verdict)
}

/** Handles an unresponsive server: a read or a deduplicated write is also sent to another server. */
function suspect(call: RunningCall, serverIndex: number, reason: string): undefined {
  const { dependencies, request, writeTracker, running, tried } = call
  const attempt = running.get(serverIndex)
  if (attempt === undefined || attempt.isSuspect || call.heldRejection !== undefined) return
  if (request.writes && !writeTracker.isRepeatable) return
  attempt.isSuspect = true
  const address = connectionOf(call, serverIndex).address
  if (request.writes) writeTracker.isInFlight(serverIndex, failure('outcome-unknown', `${address} ${reason}`))
  if (!isLive(call) && tried.size < dependencies.connections.length) retryCall(call, 'elsewhere', true)
}

/**
 * Records that a server finds no replica of the space, so that a lost space is not reported as an unreachable cluster.
 */
function noteSearch(call: RunningCall, serverIndex: number, searching: CallResult | undefined): void {
  const address = connectionOf(call, serverIndex).address
  if (searching !== undefined) call.search = { serverIndex, error: classifyFailure(address, searching, false).error }
  else if (call.search?.serverIndex === serverIndex) call.search = undefined
}

/** Moves an unsent attempt to another server, because connecting is slow or the connection is at its stream limit. */
function afterSlowness(call: RunningCall, serverIndex: number): undefined {
  const { dependencies, request, writeTracker, running, tried } = call
  const attempt = running.get(serverIndex)
  if (attempt === undefined || attempt.isSuspect || call.heldRejection !== undefined || isOnlyServer(call, serverIndex))
    return
  if (attempt.withdraw() && request.writes)
    writeTracker.mayHaveEffect(
      failure('outcome-unknown', 'the write was abandoned after it was sent: the server was too slow'),
    )
  writeTracker.ended(serverIndex)
  settle(call, serverIndex, 'failed')
  if (tried.size >= dependencies.connections.length) tried.clear()
  if (!isLive(call)) startAnother(call)
}

function afterAbort(call: RunningCall): never {
  let wasSent = false
  for (const { withdraw } of call.running.values()) wasSent = withdraw() || wasSent
  if (call.request.writes && wasSent) call.writeTracker.mayHaveEffect(failure('outcome-unknown', CANCELLED_MESSAGE))
  return fail(call, failure('cancelled', CANCELLED_MESSAGE))
}

const connectionOf = ({ dependencies, direct }: RunningCall, serverIndex: number): ServerConnection =>
  (serverIndex === DIRECT ? direct?.connection : dependencies.connections[serverIndex]) as ServerConnection

const isOnlyServer = ({ dependencies }: RunningCall, serverIndex: number): boolean =>
  dependencies.connections.length === 1 && serverIndex !== DIRECT

function start(call: RunningCall, serverIndex: number): void {
  const { dependencies, request, events } = call
  const connection = connectionOf(call, serverIndex)
  const beganMs = call.world.clock.monotonicMs()
  if (serverIndex === DIRECT) call.direct?.began()
  else {
    call.tried.add(serverIndex)
    dependencies.balancer.began(serverIndex)
  }
  const withdraw = connection.call(
    {
      path: request.path,
      metadata: call.choose,
      message: request.message,
      deadlineMs: request.deadlineMs + (request.graceMs ?? 0),
      onSilent: () => events.push({ type: 'silent', serverIndex }),
      onSlow: (searching) => events.push({ type: 'slow', serverIndex, searching }),
    },
    (ended) => events.push({ type: 'ended', serverIndex, end: endOf(connection, request, ended) }),
  )
  call.running.set(serverIndex, { withdraw, beganMs, isSuspect: false })
  if (isOnlyServer(call, serverIndex)) return
  call.lateTimer?.cancel()
  call.lateTimer = call.world.clock.setTimer(LATE_AFTER_MS, () => events.push({ type: 'late' }))
}

/** Starts an attempt on a server not yet tried in this round. Returns false if there is none. */
function startAnother(call: RunningCall): boolean {
  const { running, tried } = call
  const serverIndex = call.dependencies.balancer.pick(
    running.size === 0 ? tried : new Set([...tried, ...running.keys()]),
  )
  if (serverIndex === undefined) return false
  start(call, serverIndex)
  return true
}

/** Retries on the next server, or on all again after a backoff. If `costs`, takes a token from the retry budget. */
function retryCall(call: RunningCall, retry: 'elsewhere' | 'later', costs: boolean): void {
  const { world, dependencies, tried } = call
  let pauseMs = 0
  if (retry === 'elsewhere' && tried.size < dependencies.connections.length) world.probe?.('call-asked-elsewhere')
  else {
    world.probe?.('call-asked-later')
    tried.clear()
    pauseMs = jitteredBackoffMs(BACKOFF, call.backoffs++, world.random.fraction())
  }
  const next = (): void => {
    if (pauseMs === 0) startAnother(call)
    else retryAfter(call, pauseMs)
  }
  if (!costs || dependencies.retries.tryTake()) return next()
  // Wait for a token from the retry budget. If none arrives, the call fails at its deadline.
  retryAfter(call, Number.POSITIVE_INFINITY)
  call.cancelBudgetWait = dependencies.retries.whenAvailable(() => retryAfter(call, pauseMs))
}

function retryAfter(call: RunningCall, ms: number): void {
  const { clock } = call.world
  call.timer?.cancel()
  call.cancelBudgetWait?.()
  call.cancelBudgetWait = undefined
  const leftMs = call.request.deadlineMs - clock.monotonicMs()
  call.timer = clock.setTimer(Math.max(0, Math.min(ms, leftMs)), () => call.events.push({ type: 'go' }))
}

/** Whether an attempt is in flight on a server that is neither silent nor late. */
function isLive({ running }: RunningCall): boolean {
  for (const { isSuspect: isSuspected } of running.values()) if (!isSuspected) return true
  return false
}

function settle(
  { world, dependencies, running, direct }: RunningCall,
  serverIndex: number,
  outcome: AttemptOutcome,
): void {
  const attempt = running.get(serverIndex)
  running.delete(serverIndex)
  if (attempt === undefined) return
  if (serverIndex === DIRECT) direct?.ended(outcome)
  else dependencies.balancer.ended(serverIndex, outcome, world.clock.monotonicMs() - attempt.beganMs)
}

function withdrawAll(call: RunningCall, outcome: AttemptOutcome): void {
  for (const [serverIndex, { withdraw }] of Array.from(call.running)) {
    withdraw()
    settle(call, serverIndex, outcome)
  }
}

function fail({ request: { signal }, writeTracker }: RunningCall, error: Failure): never {
  const cause = signal?.aborted === true ? { cause: signal.reason } : undefined
  throw new SkeinError(finalError(error, writeTracker), cause)
}

/**
 * The error to report: `outcome-unknown` if an earlier attempt may be applied. `part-moved` is definitive, though: a
 * shard deduplicates writes that it applied, and never applies new ones for moved keys.
 */
function finalError(last: Failure, { open, isRepeatable }: WriteTracker): Failure {
  if (open === undefined || last.code === 'outcome-unknown') return last
  if (last.code === 'part-moved' && isRepeatable) return last
  return failure('outcome-unknown', `${open.message}; the retry failed: ${last.message}`, open.details)
}

export function endOf(connection: ServerConnection, { writes }: CallRequest, ended: CallResult): AttemptResult {
  if (ended.status.code === GRPC_STATUS.ok && ended.outcome === 'answered')
    return { ok: true, value: ended.message ?? EMPTY }
  return { ok: false, verdict: classifyFailure(connection.address, ended, writes) }
}

type Queue<T> = { push(item: T): void; next(): Promise<T> }

/** An unbounded async queue with one consumer. */
function createQueue<T>(): Queue<T> {
  const items: T[] = []
  let wake: ((item: T) => void) | undefined
  return {
    push(item) {
      if (wake === undefined) items.push(item)
      else {
        wake(item)
        wake = undefined
      }
    },
    next() {
      const item = items.shift()
      if (item !== undefined) return Promise.resolve(item)
      return new Promise((resolve) => {
        wake = resolve
      })
    },
  }
}
