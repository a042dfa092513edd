/**
 * The home server's side of the metadata feed. Every reply brings the data server's metadata to this replica's applied
 * index. Only applied state is sent, so any home server can feed, and nothing is ever taken back.
 *
 * A poll is held for an election timeout, so changes are batched, unless one concerns the data server.
 */
import { EMPTY, failure, LEVELS, ok, type Failure, type MemberId, type Result } from '../../../platform/base/index.ts'
import type { Answer, MetadataUpdate, Replica } from '../../../replication/replica/index.ts'
import { MAX_SERVERS, serversConcerned } from '../../../replication/replica/index.ts'
import type { MetadataRecord, MetadataRequest } from '../../../protocol/wire/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import type { ServerTransport } from '../groups/transport.ts'
import type { Settings } from '../options.ts'

/** Size at which the records of a reply continue in another frame. */
const FRAME_BYTES = 1_048_576
/** Election timeouts for which a ReadIndex barrier shows that this replica keeps up. It is renewed after one. */
const FRESH_TIMEOUTS = 4

const NO_REPLICA = failure(
  'no-leader',
  'cannot serve the metadata feed: this server has no up-to-date replica of the home group',
)

export interface FeedSource {
  onRequest(from: MemberId, request: MetadataRequest): void
  /** Answers all waiting polls. */
  onLeader(): void
  /** Answers the polls of the servers that the change concerns. */
  onMetadata(): void
  close(): void
}

export type FeedSourceContext = {
  readonly world: World
  readonly settings: Pick<Settings, 'electionTimeoutMs' | 'requestTimeoutMs'>
  readonly transport: Pick<ServerTransport, 'send'>
  readonly home: () => Replica | undefined
}

export function createFeedSource({ world, settings, transport, home }: FeedSourceContext): FeedSource {
  const { electionTimeoutMs, requestTimeoutMs } = settings
  const nowMs = (): number => world.clock.monotonicMs()
  const polls = new Map<MemberId, { readonly request: MetadataRequest; readonly timer: Timer }>()
  /** When the last successful ReadIndex barrier began. */
  let confirmedMs = Number.NEGATIVE_INFINITY
  let isRenewing = false
  /** The index up to which changes have been examined. Undefined before the first poll. */
  let examinedIndex: number | undefined
  /** The index of the last change that concerned all servers, and of later ones that concerned single servers. */
  let urgentForAll = 0
  const urgentFor = new Map<MemberId, number>()

  const confirm = (replica: Replica, done: (result: Result<void>) => void): void => {
    const startMs = nowMs()
    replica.linearizable(startMs + requestTimeoutMs, (result) => {
      if (result.ok) confirmedMs = Math.max(confirmedMs, startMs)
      done(result)
    })
  }

  const reply = (to: MemberId, request: MetadataRequest, result: Result<Answer | void> = ok()): void => {
    const replica = home()
    replica?.metadataSince(request.since, (update) => {
      const { leader, term, revision } = replica.status()
      // A replica that lags (full disk, slow apply) must not keep its data servers on revoked users.
      const isFresh = nowMs() - confirmedMs < FRESH_TIMEOUTS * electionTimeoutMs
      const status = { leader: isFresh ? leader : undefined, term, revision }
      const { incarnation, id } = request
      for (const records of inFrames(update)) transport.send(to, { type: 'metadataRecords', incarnation, id, records })
      const position = { ...update, records: update.records.length, ...status }
      const outcome = result.ok ? { body: result.value?.body ?? EMPTY } : failureReply(result.error)
      transport.send(to, { type: 'metadataReply', incarnation, id, position, ...outcome })
    })
  }

  const release = (to: MemberId): void => {
    const pendingPoll = polls.get(to)
    if (pendingPoll === undefined) return
    polls.delete(to)
    pendingPoll.timer.cancel()
    reply(to, pendingPoll.request)
  }

  const examine = (replica: Replica): void =>
    replica.metadataSince(examinedIndex ?? replica.status().appliedIndex, (update) => {
      // Starting afresh drops the servers that were removed meanwhile.
      const servers = examinedIndex === undefined || urgentFor.size > MAX_SERVERS ? 'all' : serversConcerned(update)
      examinedIndex = update.index
      if (servers === 'all') {
        urgentForAll = update.index
        urgentFor.clear()
      } else for (const server of servers) urgentFor.set(server, update.index)
      for (const to of servers === 'all' ? Array.from(polls.keys()) : servers) release(to)
    })

  const poll = (replica: Replica, from: MemberId, request: MetadataRequest): void => {
    if (!isRenewing && nowMs() - confirmedMs >= electionTimeoutMs) {
      isRenewing = true
      confirm(replica, () => (isRenewing = false))
    }
    polls.get(from)?.timer.cancel()
    polls.set(from, { request, timer: world.clock.setTimer(electionTimeoutMs, () => release(from)) })
    if (examinedIndex === undefined) examine(replica)
    else if (request.since < (urgentFor.get(from) ?? urgentForAll) || replica.status().leader === undefined)
      release(from)
  }

  return {
    onRequest(from, request) {
      const { incarnation, id, query } = request
      const replica = home()
      // A replica below the feature level has only begun to catch up.
      if (replica === undefined || replica.status().membership.level < LEVELS.dataServers)
        return void transport.send(from, {
          type: 'metadataReply',
          incarnation,
          id,
          position: undefined,
          ...failureReply(NO_REPLICA),
        })
      if (query.type === 'poll') return poll(replica, from, request)
      if (query.type === 'confirm') return confirm(replica, (result) => reply(from, request, result))
      const { kind, bytes, session, timeoutMs } = query
      const deadlineMs = nowMs() + Math.min(timeoutMs, requestTimeoutMs)
      return replica.propose({ kind, bytes, session, deadlineMs }, (result) => reply(from, request, result))
    },
    onMetadata() {
      const replica = home()
      if (replica !== undefined && examinedIndex !== undefined) examine(replica)
    },
    onLeader() {
      for (const to of Array.from(polls.keys())) release(to)
    },
    close() {
      for (const { timer } of polls.values()) timer.cancel()
      polls.clear()
    },
  }
}

const failureReply = ({ code, message }: Failure) => ({ body: EMPTY, failure: { code, message } })

function inFrames({ records }: MetadataUpdate): readonly (readonly MetadataRecord[])[] {
  const frames: MetadataRecord[][] = []
  let sizeBytes = FRAME_BYTES
  for (const record of records) {
    if (sizeBytes >= FRAME_BYTES) {
      frames.push([])
      sizeBytes = 0
    }
    frames.at(-1)?.push(record)
    sizeBytes += record.key.length + (record.value?.length ?? 0)
  }
  return frames
}
