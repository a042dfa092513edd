/**
 * The data server's side of the metadata feed. It long-polls one home server, its source, and moves on to the next if
 * that one fails or has no leader. ReadIndex barriers and changes of the metadata go to the same source.
 */
import type { Done, Failure, MemberId, Result, Term } from '../../../platform/base/index.ts'
import { err, failure, ok, term } from '../../../platform/base/index.ts'
import { memberWithId, type Answer } from '../../../replication/replica/index.ts'
import type { MetadataPosition, MetadataQuery } from '../../../protocol/wire/index.ts'
import { UNTIL_WOKEN, type StepDone } from '../../../platform/tasks/index.ts'
import type { Timer } from '../../../platform/world/index.ts'
import { LIMITS } from '../limits.ts'
import type { MemberState } from '../member.ts'
import { createFeedRequests, type FeedRequests } from './feed-requests.ts'
import type { MetadataStore } from './metadata-store.ts'
import type { FeedConnections, Metadata } from './metadata.ts'

/** Election timeouts within which a home server must answer a poll or a barrier. It holds a poll for one. */
const REPLY_TIMEOUTS = 2.5
/** Election timeouts after which a leader that no reply has named is forgotten, and as many until requests fail fast. */
const LEADER_TIMEOUTS = 3
/** The share of a change's time limit that the home server gets, so that its answer arrives before the deadline. */
const RELAY_FRACTION = 0.9

const NO_LEADER = failure('no-leader', 'this data server cannot reach any home server that has a leader')
const STOPPING = failure('stopping', 'cannot ask a home server: this server is shutting down')

export type FeedStatus = { readonly leader: MemberId | undefined; readonly term: Term; readonly revision: number }

export interface Feed extends Pick<Metadata, 'linearizable' | 'propose'>, FeedConnections {
  /** The home group as of the last reply. */
  readonly status: FeedStatus
  close(): void
}

export type FeedContext = Pick<MemberState, 'world' | 'settings' | 'self' | 'identity' | 'links' | 'directory'> &
  Pick<MemberState, 'transport' | 'tasks'> & { readonly store: MetadataStore; readonly onLeader: () => void }

type WaitingRead = { readonly done: Done<void>; readonly timer: Timer }

type FeedState = FeedContext & {
  readonly requests: FeedRequests
  status: FeedStatus
  source: MemberId | undefined
  /** The home servers that have failed since the last success. */
  readonly failed: Set<MemberId>
  leaderTimer: Timer | undefined
  leaderlessSinceMs: number
  /** Linearizable reads that wait for a barrier. */
  readonly reads: Set<WaitingRead>
  isClosed: boolean
}

export function createFeed(context: FeedContext): Feed {
  const { world, settings, tasks, transport, identity } = context
  const feed: FeedState = {
    ...context,
    requests: createFeedRequests(world, transport, identity.current.incarnation),
    status: { leader: undefined, term: term(0), revision: 0 },
    source: undefined,
    failed: new Set(),
    leaderTimer: undefined,
    leaderlessSinceMs: world.clock.monotonicMs(),
    reads: new Set(),
    isClosed: false,
  }
  const backoff = { firstMs: settings.heartbeatIntervalMs / 4, longestMs: settings.electionTimeoutMs / 2 }
  const begin = (name: string, step: (feed: FeedState, ended: StepDone) => void) =>
    tasks.begin({ name, everyMs: UNTIL_WOKEN, backoff, step: (ended) => step(feed, ended) })
  const polling = begin('follow-metadata', poll)
  const confirming = begin('confirm-metadata', confirmReads)

  const linearizable: Feed['linearizable'] = (deadlineMs, done) => {
    const rejection = checkReadable(feed)
    if (rejection !== undefined) return done(err(rejection))
    const remainingMs = Math.min(deadlineMs - world.clock.monotonicMs(), settings.requestTimeoutMs)
    const timer = world.clock.setTimer(Math.max(0, remainingMs), () => complete(feed, [read], err(NO_LEADER)))
    const read = { done, timer }
    feed.reads.add(read)
    return confirming.wake()
  }

  return {
    get status() {
      return feed.status
    },
    sources: () => sourcesOf(feed),
    source: () => (feed.status.leader === undefined ? undefined : feed.source),
    wake: polling.wake,
    linearizable,
    propose(request, done) {
      if (feed.source !== undefined && feed.status.leader !== undefined) return relay(feed, request, done)
      // A change that was sent cannot be retried at another home server, so find a working one first.
      return linearizable(request.deadlineMs, (barrier) => (barrier.ok ? relay(feed, request, done) : done(barrier)))
    },
    onFrame: feed.requests.onFrame,
    onDown: feed.requests.abandon,
    close() {
      feed.isClosed = true
      polling.end()
      confirming.end()
      feed.leaderTimer?.cancel()
      feed.requests.abandon()
      complete(feed, Array.from(feed.reads), err(STOPPING))
    },
  }
}

/** The connected home servers, best first. */
function sourcesOf({ self, settings, links, directory, store, source, failed }: FeedState): readonly MemberId[] {
  const viewOf = (id: MemberId) => store.view && memberWithId(store.view.membership, id)
  const connected = directory.peers.filter((id) => links.isUp(id, 'control'))
  const homeServers = connected.filter((id) => viewOf(id)?.role !== 'data')
  // If all home servers were replaced while this server was down, their successors may be data servers in its metadata.
  const candidates = homeServers.length > 0 ? homeServers : connected

  const isCurrent = (id: MemberId): boolean => id === source
  const hasNotFailed = (id: MemberId): boolean => !failed.has(id)
  const isVoter = (id: MemberId): boolean => viewOf(id)?.role === 'voter'
  const isInSameZone = (id: MemberId): boolean => viewOf(id)?.zone === settings.site.zone
  return candidates.sort((a, b) => {
    // The first criterion that only one of the two meets decides.
    for (const meets of [isCurrent, hasNotFailed, isVoter, isInSameZone]) {
      if (meets(a) !== meets(b)) return meets(a) ? -1 : 1
    }
    // Rendezvous hashing spreads the data servers evenly over equal candidates.
    return weightOf(self, a) - weightOf(self, b)
  })
}

/** Member ids are random, so a multiplicative hash is enough. */
const weightOf = (self: MemberId, home: MemberId): number =>
  Number(BigInt.asUintN(64, (self ^ home) * 0x9e37_79b9_7f4a_7c15n) >> 12n)

function poll(feed: FeedState, ended: StepDone): void {
  // A barrier tests a new source, and is answered as soon as there is a leader again.
  const isSettled = feed.source !== undefined && feed.status.leader !== undefined
  querySource(feed, { type: isSettled ? 'poll' : 'confirm' }, (result) => ended(result, 0))
}

/** Sends one barrier for all waiting reads. Reads that arrive meanwhile need the next one. */
function confirmReads(feed: FeedState, ended: StepDone): void {
  const reads = Array.from(feed.reads)
  if (reads.length === 0) return ended()
  return querySource(feed, { type: 'confirm' }, (result) => {
    if (result.ok) complete(feed, reads, ok())
    else if (isLeaderless(feed)) complete(feed, Array.from(feed.reads), err(NO_LEADER))
    ended(result)
  })
}

function complete({ reads }: FeedState, completed: readonly WaitingRead[], result: Result<void>): void {
  for (const read of completed) {
    if (!reads.delete(read)) continue
    read.timer.cancel()
    read.done(result)
  }
}

const isLeaderless = ({ world, settings, status, leaderlessSinceMs }: FeedState): boolean =>
  status.leader === undefined &&
  world.clock.monotonicMs() - leaderlessSinceMs >= LEADER_TIMEOUTS * settings.electionTimeoutMs

function checkReadable(feed: FeedState): Failure | undefined {
  if (feed.isClosed) return STOPPING
  if (feed.reads.size >= LIMITS.replica.maxPendingReads)
    return failure('too-many-requests', `${feed.reads.size} reads wait for a home server, which is the limit`)
  return isLeaderless(feed) ? NO_LEADER : undefined
}

/** Sends a poll or a barrier to the source, and gives that source up if it fails. */
function querySource(feed: FeedState, query: MetadataQuery, done: Done<unknown>): void {
  const { failed, settings } = feed
  const sources = sourcesOf(feed)
  if (sources.every((id) => failed.has(id))) failed.clear()
  const [to] = sources
  feed.source = to
  if (to === undefined) return done(err(NO_LEADER))
  return exchange(feed, to, { query, timeoutMs: REPLY_TIMEOUTS * settings.electionTimeoutMs }, (result) => {
    if (result.ok) failed.clear()
    else {
      failed.add(to)
      if (feed.source === to) feed.source = undefined
    }
    done(result)
  })
}

function relay(feed: FeedState, request: Parameters<Feed['propose']>[0], done: Done<Answer>): void {
  const { kind, bytes, session, deadlineMs } = request
  if (kind !== 'member' && kind !== 'space')
    return done(err(failure('space-elsewhere', 'a data server has no replica of the space default')))
  const [to] = sourcesOf(feed)
  if (feed.isClosed || to === undefined) return done(err(feed.isClosed ? STOPPING : NO_LEADER))
  const timeoutMs = Math.max(0, Math.min(deadlineMs - feed.world.clock.monotonicMs(), feed.settings.requestTimeoutMs))
  const query = { type: 'propose', kind, bytes, session, timeoutMs: Math.floor(timeoutMs * RELAY_FRACTION) } as const
  return exchange(feed, to, { query, timeoutMs }, done)
}

/** Completes only after the reply's update is applied, because the caller reads the metadata next. */
function exchange(
  feed: FeedState,
  to: MemberId,
  { query, timeoutMs }: { readonly query: MetadataQuery; readonly timeoutMs: number },
  done: Done<Answer>,
): void {
  const { requests, store } = feed
  requests.send(to, { since: store.index, query, timeoutMs }, (reply) => {
    if (!reply.ok) return done(reply)
    const { position, records, body, failure: refusal } = reply.value
    const error = refusal && failure(refusal.code, refusal.message)
    // A server that has lost its metadata must not start from that of a lagging home server, with deleted users.
    if (position === undefined || (store.index === 0 && error !== undefined)) return done(err(error ?? NO_LEADER))
    return store.apply({ ...position, records }, (applied) => {
      if (applied.ok && to === feed.source) setStatus(feed, position)
      if (error !== undefined) return done(err(error))
      if (applied.ok) return done(ok({ body, revision: position.revision }))
      const why = `this data server cannot store the metadata: ${applied.error.message}`
      return done(err(failure(query.type === 'propose' ? 'outcome-unknown' : 'no-leader', why)))
    })
  })
}

function setStatus(
  feed: FeedState,
  { leader, term: newTerm, revision }: Pick<MetadataPosition, keyof FeedStatus>,
): void {
  const { world, settings, status: before } = feed
  if (feed.isClosed) return
  feed.status = { leader, term: newTerm, revision: Math.max(revision, before.revision) }
  feed.leaderTimer?.cancel()
  if (leader !== undefined) {
    const forget = (): void => setStatus(feed, { ...feed.status, leader: undefined })
    feed.leaderTimer = world.clock.setTimer(LEADER_TIMEOUTS * settings.electionTimeoutMs, forget)
  } else if (before.leader !== undefined) feed.leaderlessSinceMs = world.clock.monotonicMs()
  if (leader !== before.leader || newTerm !== before.term) feed.onLeader()
}
