/**
 * A server's client for the object metadata space. Watches and lease keep-alives reuse the client's streams, which fail
 * over to another server.
 */
import { failure, ok, type Done } from '../../platform/base/index.ts'
import { createLeaseStream, createWatchStreams, type LeaseStream, type StreamServers } from '../../client/rpc/index.ts'
import type { InnerCalls, CallContext } from '../../api/etcd/index.ts'
import type { Metadata } from '../../protocol/http/index.ts'
import { LEASE_GRANT_RESPONSE, LEASE_GRANT_REQUEST } from '../../protocol/etcd/index.ts'
import { FREES_METADATA, OBJECT_METADATA_SPACE, SPACE_METADATA } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { watchPrefix, type PrefixWatcher, type PrefixWatchContext } from './prefix-watch.ts'
import { storeErrorOf, type MetadataStore, type StoreError } from './store.ts'
import { prefixRange } from './transactions.ts'

export type MetadataSpace = Pick<MetadataStore, 'read' | 'commit'> & {
  /** Whether this server knows that the object metadata space exists. */
  readonly exists: () => boolean
  /**
   * Reads all keys with a prefix. The response's `header` holds the revision of the read. Calls back with undefined on
   * failure.
   */
  readonly range: PrefixWatchContext['read']
  /** Lists a prefix, then watches it. Returns a function that cancels the watch. */
  readonly follow: (follower: PrefixWatcher) => () => void
  /** Calls back with the id of a new lease. `frees` exempts it from the quota, as in `CommitOptions`. */
  readonly grantLease: (seconds: number, untilMs: number, done: Done<bigint, StoreError>, frees?: 'later') => void
  readonly leases: Pick<LeaseStream, 'add' | 'remove'>
  readonly close: () => void
}

export type MetadataSpaceContext = Pick<PrefixWatchContext, 'tasks' | 'exists'> & {
  readonly world: World
  readonly store: MetadataStore
  readonly calls: InnerCalls
  readonly token: () => string
}

export function createMetadataSpace(context: MetadataSpaceContext): MetadataSpace {
  const { world, tasks, store, calls, token, exists } = context
  const metadata = (): Metadata =>
    new Map([
      [SPACE_METADATA, OBJECT_METADATA_SPACE],
      ['token', token()],
    ])
  const outer = (deadlineMs: number): CallContext => ({
    metadata: metadata(),
    commonName: undefined,
    deadlineMs,
    cancelled: false,
  })
  const streams = streamsOver(world, calls, metadata)
  const watches = createWatchStreams(streams)
  const leases = createLeaseStream(streams)
  const range: MetadataSpace['range'] = (prefix, untilMs, done, limit) =>
    calls.range(outer(untilMs), prefixRange(prefix, limit), done, () => done(undefined))
  return {
    exists,
    read: store.read,
    commit: store.commit,
    range,
    follow: (follower) => watchPrefix({ world, tasks, watches, exists, read: range }, follower),
    grantLease: (seconds, untilMs, done, frees) =>
      calls.ask(
        { ...outer(untilMs), ...(frees && { metadata: new Map([...metadata(), [FREES_METADATA, frees]]) }) },
        '/etcdserverpb.Lease/LeaseGrant',
        LEASE_GRANT_REQUEST.encode({ id: 0n, ttl: BigInt(seconds) }),
        {
          decode: LEASE_GRANT_RESPONSE.decode,
          done: ({ id }) => done(ok(id)),
          fail: (status) => done(storeErrorOf(status)),
        },
      ),
    leases,
    close() {
      watches.close()
      leases.close(failure('stopping', 'cannot keep the leases of object metadata alive: this server is shutting down'))
    },
  }
}

/**
 * Opens streams through this server's own gRPC services, which route them to a replica of the object metadata space.
 */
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
  // The `hasleader` gRPC metadata makes a leaderless replica close a stream instead of silently going stale.
  authorize: (done) => done(new Map([...metadata(), ['hasleader', 'true']])),
  renew: () => false,
})
