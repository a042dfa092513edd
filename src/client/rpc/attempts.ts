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
export const ENDED = 'the call was cancelled by its AbortSignal'

/** An event in a call's life cycle. `serverIndex` is the server's index in `InvokerDependencies.connections`. */
type Event =
  | { readonly type: 'ended'; readonly place: number; readonly end: AttemptResult }
  | { readonly type: 'silent'; readonly place: number }
  | { readonly type: 'slow'; readonly place: number; readonly searching: CallResult | undefined }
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

type Failed = Pick<Verdict, 'error' | 'again' | 'isHopeless'>

type RunningCall = {
  readonly world: World
  readonly parts: InvokerDependencies
  readonly asking: CallRequest
  readonly claim: WriteTracker
  /** Returns the call's gRPC metadata for a server, or undefined if the call must not be sent there. */
  readonly choose: (server: ServerIdentity) => Metadata | undefined
  readonly isClosed: () => boolean
  readonly events: Queue<Event>
  readonly askedMs: number
  direct: DirectServer | undefined
  /** In-flight attempts, by server index. */
  readonly running: Map<number, Attempt>
  /** The indexes of the servers that the call has tried since its last backoff. */
  readonly tried: Set<number>
  /** The number of consecutive unreachable or leaderless servers. */
  hopeless: number
  /** The last rejection by a reachable server, reported in preference to `unreachable`. */
  refusal: Failure | undefined
  /** The error of a server that was still looking for the space's replicas. Reported if no server rejected the call. */
  search: { readonly serverIndex: number; readonly error: Failure } | undefined
  last: Failure | undefined
  pauses: number
  newSessions: number
  timer: Timer | undefined
  /** Cancels this call's wait for a token from the retry budget. */
  leaveQueue: (() => void) | undefined
  late: Timer | undefined
  /** A final rejection of a write, held back while an earlier attempt may still be applied. */
  refused: { readonly place: number; readonly verdict: Failed } | undefined
}

/** Runs a call's attempts until one is definitive. Rejects with `SkeinError`. */
export async function runAttempts(
  world: World,
  parts: InvokerDependencies,
  request: Pick<RunningCall, 'asking' | 'claim' | 'isClosed'> & { readonly metadata: Metadata },
): Promise<Uint8Array> {
  const { asking, claim, metadata, isClosed } = request
  const { signal, writes, trustsClocks = false } = asking
  const ofRead = trustsClocks ? new Map([...metadata, [TRUST_CLOCKS_METADATA, '1']]) : metadata
  // Do not build the call's state with an object spread: that makes each RPC four times slower.
  const call: RunningCall = {
    world,
    parts,
    asking,
    claim,
    choose: writes ? (server) => claim.choose(server) : () => ofRead,
    isClosed,
    events: createQueue(),
    askedMs: world.clock.monotonicMs(),
    direct: undefined,
    running: new Map(),
    tried: new Set(),
    hopeless: 0,
    refusal: undefined,
    search: undefined,
    last: undefined,
    pauses: 0,
    newSessions: 0,
    timer: undefined,
    leaveQueue: undefined,
    late: undefined,
    refused: undefined,
  }
  let hedgeTimer: Timer | undefined
  const unsubscribe = parts.signals.on(signal, () => call.events.push({ type: 'aborted' }))
  try {
    if (isClosed()) return fail(call, CLOSED)
    // The caller's signal may have been aborted while the auth token was being fetched.
    if (signal?.aborted === true) throw cancelled('the call', signal)
    call.direct = parts.firstServer?.direct?.(writes, trustsClocks)
    const first = call.direct === undefined ? parts.firstServer?.first(writes, trustsClocks) : DIRECT
    if (first === undefined) startAnother(call)
    else start(call, first)
    const hedgeMs = writes ? undefined : parts.hedging.delayMs()
    if (hedgeMs !== undefined) hedgeTimer = world.clock.setTimer(hedgeMs, () => call.events.push({ type: 'hedge' }))
    for (;;) {
      const answer = afterEvent(call, await call.events.next())
      if (answer !== undefined) return answer
    }
  } finally {
    call.timer?.cancel()
    call.leaveQueue?.()
    call.late?.cancel()
    hedgeTimer?.cancel()
    unsubscribe()
    withdrawAll(call, 'withdrawn')
  }
}

/** Handles an event. Returns the response once there is one, or throws if the call has failed. */
function afterEvent(call: RunningCall, event: Event): Uint8Array | undefined {
  const { parts, running, tried } = call
  if (call.isClosed() && event.type !== 'ended') return fail(call, CLOSED)
  switch (event.type) {
    case 'ended':
      return afterEnd(call, event.place, event.end)
    case 'silent':
      if (event.place === DIRECT) call.direct?.failed()
      else parts.balancer.failed(event.place)
      return suspect(call, event.place, 'is silent')
    case 'slow':
      noteSearch(call, event.place, event.searching)
      return afterSlowness(call, event.place)
    case 'late':
      for (const serverIndex of Array.from(running.keys())) suspect(call, serverIndex, 'has not answered yet')
      return undefined
    case 'hedge':
      if (running.size === 1 && tried.size < parts.connections.length && parts.hedging.may()) startAnother(call)
      return undefined
    case 'go':
      if (call.refused !== undefined) return fail(call, call.refused.verdict.error)
      // Do not retry a write past its deadline: the new attempt's timeout would mask why the write was rejected.
      if (call.asking.writes && running.size === 0 && call.last !== undefined && isPastDeadline(call))
        return fail(call, reasonOf(call, call.last))
      if (!isLive(call) && !startAnother(call) && running.size === 0) retry(call, 'later', false)
      return undefined
    case 'aborted':
      return afterAbort(call)
    default:
      return event satisfies never
  }
}

function afterEnd(call: RunningCall, serverIndex: number, end: AttemptResult): Uint8Array | undefined {
  const { world, parts, asking, claim } = call
  if (end.ok) {
    settle(call, serverIndex, 'answered')
    if (!isLive(call)) parts.firstServer?.answered?.(serverIndex)
    parts.retries.succeeded()
    withdrawAll(call, 'outrun')
    // Measure read latency from the call's start, not the hedge's, or the p95 would sink and ever more reads be hedged.
    if (!asking.writes) parts.hedging.answered(world.clock.monotonicMs() - call.askedMs)
    return end.value
  }
  const { verdict } = end
  if (!verdict.isAnswer) settle(call, serverIndex, 'failed')
  else settle(call, serverIndex, verdict.again === 'never' ? 'answered' : 'refused')
  claim.ended(serverIndex)
  if (verdict.mayHaveEffect) claim.mayHaveEffect(verdict.error)
  // Every attempt in flight may still be applied, so the write neither gets a new session nor counts as rejected.
  for (const other of asking.writes ? call.running.keys() : [])
    claim.isUnderWay(other, failure('outcome-unknown', `${connectionOf(call, other).address} has not answered yet`))
  if (call.isClosed()) return fail(call, CLOSED)
  return call.refused === undefined ? afterFailure(call, serverIndex, verdict) : afterGracePeriod(call)
}

/** Handles a failed attempt: retries, or throws if the call has failed. */
function afterFailure(call: RunningCall, serverIndex: number, { error, again, isHopeless }: Failed): undefined {
  const { world, parts, asking, claim } = call
  if (error.code === 'session-stale' && claim.open === undefined && call.newSessions++ < MAX_NEW_SESSIONS) {
    // The cluster has evicted the write's deduplication session. Nothing was written, so retrying in a new one is safe.
    claim.renew()
    connectionOf(call, serverIndex).forgetIntroduction()
    start(call, serverIndex)
    return undefined
  }
  call.last = error
  call.hopeless = isHopeless && serverIndex !== DIRECT ? call.hopeless + 1 : 0
  // A missing leader explains the failure better than the dead server that happens to be tried last.
  if (error.code !== 'unreachable') call.refusal = isHopeless || error.code === 'no-leader' ? error : undefined
  const isLost = claim.open !== undefined && !claim.isRepeatable
  // Do not fail fast on `no-leader` at first: servers that have just reconnected need time to elect one.
  const mayElect = parts.connections.length > 1 && error.code === 'no-leader'
  const isPatient = mayElect && world.clock.monotonicMs() - call.askedMs < ELECTION_MS
  const isClusterDown =
    claim.open === undefined && call.hopeless >= parts.connections.length && call.running.size === 0 && !isPatient
  if (again === 'never' && asking.writes && call.running.size > 0 && !isPastDeadline(call)) {
    call.refused = { place: serverIndex, verdict: { error, again, isHopeless } }
    // A younger attempt needs as long to be rejected as this one did.
    const tookMs = isLive(call) ? world.clock.monotonicMs() - call.askedMs : 0
    retryAfter(call, tookMs + IN_FLIGHT_GRACE_MS)
    return undefined
  }
  if (again === 'never' || isPastDeadline(call) || isLost || isClusterDown) return fail(call, reasonOf(call, error))
  if (!isLive(call)) retry(call, again, !isHopeless)
  return undefined
}

const isPastDeadline = ({ world, asking }: RunningCall): boolean => world.clock.monotonicMs() >= asking.deadlineMs

/** Chooses the error to report for a failed call, preferring a reachable server's rejection to `unreachable`. */
const reasonOf = ({ refusal, search }: RunningCall, error: Failure): Failure =>
  error.code === 'unreachable' ? (refusal ?? search?.error ?? error) : error

/** Handles a write's rejection that was held back for its in-flight attempts, once those have failed too. */
function afterGracePeriod(call: RunningCall): undefined {
  const { refused, running } = call
  if (refused === undefined || running.size > 0) return
  call.timer?.cancel()
  call.refused = undefined
  afterFailure(call, refused.place, refused.verdict)
}

/** Handles an unresponsive server: a read or a deduplicated write is also sent to another server. */
function suspect(call: RunningCall, serverIndex: number, why: string): undefined {
  const { parts, asking, claim, running, tried } = call
  const attempt = running.get(serverIndex)
  if (attempt === undefined || attempt.isSuspect || call.refused !== undefined) return
  if (asking.writes && !claim.isRepeatable) return
  attempt.isSuspect = true
  const address = connectionOf(call, serverIndex).address
  if (asking.writes) claim.isUnderWay(serverIndex, failure('outcome-unknown', `${address} ${why}`))
  if (!isLive(call) && tried.size < parts.connections.length) retry(call, 'elsewhere', true)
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
  const { parts, asking, claim, running, tried } = call
  const attempt = running.get(serverIndex)
  if (attempt === undefined || attempt.isSuspect || call.refused !== undefined || isOnlyServer(call, serverIndex))
    return
  if (attempt.withdraw() && asking.writes) claim.mayHaveEffect(failure('outcome-unknown', 'it was withdrawn'))
  claim.ended(serverIndex)
  settle(call, serverIndex, 'failed')
  if (tried.size >= parts.connections.length) tried.clear()
  if (!isLive(call)) startAnother(call)
}

function afterAbort(call: RunningCall): never {
  let wasSent = false
  for (const { withdraw } of call.running.values()) wasSent = withdraw() || wasSent
  if (call.asking.writes && wasSent) call.claim.mayHaveEffect(failure('outcome-unknown', ENDED))
  return fail(call, failure('cancelled', ENDED))
}

const connectionOf = ({ parts, direct }: RunningCall, serverIndex: number): ServerConnection =>
  (serverIndex === DIRECT ? direct?.connection : parts.connections[serverIndex]) as ServerConnection

const isOnlyServer = ({ parts }: RunningCall, serverIndex: number): boolean =>
  parts.connections.length === 1 && serverIndex !== DIRECT

function start(call: RunningCall, serverIndex: number): void {
  const { parts, asking, events } = call
  const connection = connectionOf(call, serverIndex)
  const beganMs = call.world.clock.monotonicMs()
  if (serverIndex === DIRECT) call.direct?.began()
  else {
    call.tried.add(serverIndex)
    parts.balancer.began(serverIndex)
  }
  const withdraw = connection.call(
    {
      path: asking.path,
      metadata: call.choose,
      message: asking.message,
      deadlineMs: asking.deadlineMs,
      onSilent: () => events.push({ type: 'silent', place: serverIndex }),
      onSlow: (searching) => events.push({ type: 'slow', place: serverIndex, searching }),
    },
    (ended) => events.push({ type: 'ended', place: serverIndex, end: endOf(connection, asking, ended) }),
  )
  call.running.set(serverIndex, { withdraw, beganMs, isSuspect: false })
  if (isOnlyServer(call, serverIndex)) return
  call.late?.cancel()
  call.late = call.world.clock.setTimer(LATE_AFTER_MS, () => events.push({ type: 'late' }))
}

/** Starts an attempt on a server not yet tried in this round. Returns false if there is none. */
function startAnother(call: RunningCall): boolean {
  const { running, tried } = call
  const serverIndex = call.parts.balancer.pick(running.size === 0 ? tried : new Set([...tried, ...running.keys()]))
  if (serverIndex === undefined) return false
  start(call, serverIndex)
  return true
}

/** Retries on the next server, or on all again after a backoff. If `costs`, takes a token from the retry budget. */
function retry(call: RunningCall, again: 'elsewhere' | 'later', costs: boolean): void {
  const { world, parts, tried } = call
  let pauseMs = 0
  if (again === 'elsewhere' && tried.size < parts.connections.length) world.probe?.('call-asked-elsewhere')
  else {
    world.probe?.('call-asked-later')
    tried.clear()
    pauseMs = jitteredBackoffMs(BACKOFF, call.pauses++, world.random.fraction())
  }
  const next = (): void => {
    if (pauseMs === 0) startAnother(call)
    else retryAfter(call, pauseMs)
  }
  if (!costs || parts.retries.tryTake()) return next()
  // Wait for a token from the retry budget. If none arrives, the call fails at its deadline.
  retryAfter(call, Number.POSITIVE_INFINITY)
  call.leaveQueue = parts.retries.whenAvailable(() => retryAfter(call, pauseMs))
}

function retryAfter(call: RunningCall, ms: number): void {
  const { clock } = call.world
  call.timer?.cancel()
  call.leaveQueue?.()
  call.leaveQueue = undefined
  const leftMs = call.asking.deadlineMs - clock.monotonicMs()
  call.timer = clock.setTimer(Math.max(0, Math.min(ms, leftMs)), () => call.events.push({ type: 'go' }))
}

/** Whether an attempt is in flight on a server that is neither silent nor late. */
function isLive({ running }: RunningCall): boolean {
  for (const { isSuspect: isDoubted } of running.values()) if (!isDoubted) return true
  return false
}

function settle({ world, parts, running, direct }: RunningCall, serverIndex: number, fate: AttemptOutcome): void {
  const attempt = running.get(serverIndex)
  running.delete(serverIndex)
  if (attempt === undefined) return
  if (serverIndex === DIRECT) direct?.ended(fate)
  else parts.balancer.ended(serverIndex, fate, world.clock.monotonicMs() - attempt.beganMs)
}

function withdrawAll(call: RunningCall, fate: AttemptOutcome): void {
  for (const [serverIndex, { withdraw }] of Array.from(call.running)) {
    withdraw()
    settle(call, serverIndex, fate)
  }
}

function fail({ asking: { signal }, claim }: RunningCall, error: Failure): never {
  const cause = signal?.aborted === true ? { cause: signal.reason } : undefined
  throw new SkeinError(finalError(error, claim), cause)
}

/**
 * The error to report: `outcome-unknown` if an earlier attempt may be applied. `part-moved` is definitive, though: a
 * shard deduplicates writes that it applied, and never applies new ones for moved keys.
 */
function finalError(last: Failure, { open, isRepeatable }: WriteTracker): Failure {
  if (open === undefined || last.code === 'outcome-unknown') return last
  if (last.code === 'part-moved' && isRepeatable) return last
  return failure('outcome-unknown', `${open.message}; asked again: ${last.message}`, open.details)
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
