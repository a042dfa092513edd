/**
 * A server's client for the object metadata space. Watches and lease keep-alives reuse the client's streams, which fail
 * over to another server.
 */
import { failure } from '../../platform/base/index.ts'
import type { LeaseStream, StreamServers } from '../../client/index.ts'
import { createLeaseStream, createWatchStreams } from '../../client/index.ts'
import type { InnerCalls, Outer } from '../../api/etcd/index.ts'
import type { Metadata } from '../../protocol/http/index.ts'
import { decodeLeaseGrantResponse, encodeLeaseGrantRequest } from '../../protocol/etcd/index.ts'
import { FILES_SPACE, SPACE_METADATA } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Follower, FollowingContext } from './follow.ts'
import { follow } from './follow.ts'
import type { FilesStore } from './store.ts'
import { under } from './transactions.ts'

export type FilesSpace = Pick<FilesStore, 'read' | 'commit'> & {
  /** Whether this server knows that the space exists. */
  readonly exists: () => boolean
  /** Reads a prefix. `header` holds the revision of the read. The response is undefined on failure. */
  readonly range: FollowingContext['read']
  /** Lists a prefix, then watches it. Returns a function that cancels the watch. */
  readonly follow: (follower: Follower) => () => void
  /** Calls back with the id of a new lease, or undefined on failure. */
  readonly grantLease: (seconds: number, untilMs: number, done: (id: bigint | undefined) => void) => void
  /** The lease keep-alive stream. */
  readonly leases: Pick<LeaseStream, 'add' | 'remove'>
  readonly close: () => void
}

export type FilesSpaceContext = Pick<FollowingContext, 'tasks' | 'exists'> & {
  readonly world: World
  readonly store: FilesStore
  readonly calls: InnerCalls
  readonly token: () => string
}

export function createFilesSpace(context: FilesSpaceContext): FilesSpace {
  const { world, tasks, store, calls, token, exists } = context
  const metadata = (): Metadata =>
    new Map([
      [SPACE_METADATA, FILES_SPACE],
      ['token', token()],
    ])
  const outer = (deadlineMs: number): Outer => ({
    metadata: metadata(),
    commonName: undefined,
    deadlineMs,
    cancelled: false,
  })
  const streams = streamsOver(world, calls, metadata)
  const watches = createWatchStreams(streams)
  const leases = createLeaseStream(streams)
  const range: FilesSpace['range'] = (prefix, untilMs, done, most) =>
    calls.range(outer(untilMs), under(prefix, most), done, () => done(undefined))
  return {
    exists,
    read: store.read,
    commit: store.commit,
    range,
    follow: (follower) => follow({ world, tasks, watches, exists, read: range }, follower),
    grantLease: (seconds, untilMs, done) =>
      calls.ask(
        outer(untilMs),
        '/etcdserverpb.Lease/LeaseGrant',
        encodeLeaseGrantRequest({ id: 0n, ttl: BigInt(seconds) }),
        { decode: decodeLeaseGrantResponse, done: ({ id }) => done(id), fail: () => done(undefined) },
      ),
    leases,
    close() {
      watches.close()
      leases.close(failure('stopping', 'this server is shutting down'))
    },
  }
}

/** Opens streams through this server's own services, which route them to a replica of the space. */
const streamsOver = (world: World, calls: InnerCalls, metadata: () => Metadata): StreamServers => ({
  world,
  connections: [
    {
      address: 'this server',
      stream({ path, metadata: own }, opened, { onMessage, onEnd }) {
        const outer = { metadata: own, commonName: undefined, deadlineMs: Number.POSITIVE_INFINITY, cancelled: false }
        const { send, cancel } = calls.stream(outer, path, {
          onMessage,
          onEnd: (status) => onEnd({ status, outcome: 'answered', message: undefined }),
        })
        opened({ send: (message) => (send(message), true), halfClose() {}, pause() {}, resume() {}, cancel })
        return cancel
      },
    },
  ],
  choose: () => 0,
  // `hasleader` makes a leaderless replica close the stream instead of silently going stale.
  authorize: (done) => done(new Map([...metadata(), ['hasleader', 'true']])),
  renew: () => false,
})
