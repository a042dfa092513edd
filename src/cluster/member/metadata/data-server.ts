/**
 * A data server: a member without a replica of the home group, which gets the metadata from the feed.
 *
 * If the leader enlists it, the server opens such a replica, but ignores it until it has passed the feed's index: the
 * metadata would otherwise go back, at first to no users at all. From then on it is a home server for good, because with
 * an empty log it could vote against what it had promised.
 */
import type { Done, MemberId, Result } from '../../../platform/base/index.ts'
import { err, failure, invariant, logIndex, ok } from '../../../platform/base/index.ts'
import { membersOf } from '../../../raft/index.ts'
import type { MetadataView, Replica } from '../../../replication/replica/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import { UNTIL_WOKEN, type StepDone } from '../../../platform/tasks/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import type { MemberState } from '../member.ts'
import { createFeed, type Feed } from './feed.ts'
import { homeEventsOf, recheckPermissions, openHomeReplica, type HomeEvents } from './home-events.ts'
import { createMetadataStore, type MetadataStore } from './metadata-store.ts'
import type { DataServer, Metadata, MetadataStatus } from './metadata.ts'

/** How long a server without metadata waits for a home server before it warns. */
const FIRST_METADATA_MS = 30_000

type DataServerState = {
  readonly member: MemberState
  readonly events: HomeEvents
  readonly store: MetadataStore
  readonly feed: Feed
  /** The local replica of the home group, which may still be catching up. */
  replica: Replica | undefined
  home: Replica | undefined
  onHome: (home: Replica) => void
}

export function createDataServer(member: MemberState): DataServer {
  const { world, options, settings, tasks, directory } = member
  const events = homeEventsOf(member)
  let isOpen = false
  const metadataWitness = (index: number, records: EngineReader): void =>
    options.metadataWitness?.(index, records, member.storage.engine)
  const store = createMetadataStore(world, { dataDirectory: options.dataDirectory, metadataWitness }, (before) => {
    const { membership, catalogue } = viewOf(state)
    if (membership !== before?.membership) events.onMembers(membership)
    if (catalogue !== before?.catalogue) events.onSpaces()
    else recheckPermissions(member)
    if (isOpen) enlisting.wake()
  })
  const feed = createFeed({ ...member, store, onLeader: () => events.onChange({ role: 'follower', ...feed.status }) })
  const state: DataServerState = {
    member,
    events,
    store,
    feed,
    replica: undefined,
    home: undefined,
    onHome: () => undefined,
  }
  const metadata = metadataOf(state)
  const backoff = { firstMs: settings.electionTimeoutMs, longestMs: settings.electionTimeoutMs }
  const step = (ended: StepDone): void => becomeHomeServer(state, ended)
  const enlisting = tasks.begin({ name: 'become-home-server', everyMs: UNTIL_WOKEN, backoff, step })
  let isLoaded = false

  return {
    get metadata() {
      return isOpen ? metadata : undefined
    },
    get home() {
      return state.home
    },
    open: (done) =>
      store.load((loaded) => {
        if (!loaded.ok) return done(loaded)
        isLoaded = true
        directory.setPeers()
        feed.wake()
        return awaitMetadata(state, world.clock.monotonicMs() + FIRST_METADATA_MS, (received) => {
          if (!received.ok) return done(received)
          isOpen = true
          enlisting.wake()
          return done(ok(metadata))
        })
      }),
    onHome: (callback) => void (state.onHome = callback),
    onFrame: feed.onFrame,
    onDown: feed.onDown,
    wake: () => (isLoaded ? feed.wake() : undefined),
    source: feed.source,
    sources: feed.sources,
    close(done = () => undefined) {
      feed.close()
      store.close(done)
    },
  }
}

/** The server is a member by now, so it waits however long the cluster is busy or without a leader. */
function awaitMetadata(state: DataServerState, warnAtMs: number, done: Done<void>): void {
  const { world, settings, isLeaving, onEvent } = state.member
  if (state.store.view !== undefined) return done(ok())
  if (isLeaving) return done(err(failure('member-removed', 'this server was removed before it had any metadata')))
  const shouldWarn = world.clock.monotonicMs() >= warnAtMs
  if (shouldWarn) {
    const message = 'this data server has no metadata yet, and keeps waiting for a home server with a leader'
    world.diagnostics.log('warn', 'no-metadata-yet', { message })
    onEvent({ type: 'warning', message })
  }
  const checkAgain = (): void => awaitMetadata(state, shouldWarn ? Number.POSITIVE_INFINITY : warnAtMs, done)
  return void world.clock.setTimer(settings.heartbeatIntervalMs / 4, checkAgain)
}

function viewOf({ store: { view } }: DataServerState): MetadataView {
  invariant(view !== undefined, 'data-server-has-metadata')
  return view
}

/** The next step from data server to home server, if the home group's configuration has this member. */
function becomeHomeServer(state: DataServerState, ended: StepDone): void {
  const { member, store, feed, events, replica } = state
  const { self, identity, settings, storage, world } = member
  if (identity.current.isData !== true) return ended(ok(), UNTIL_WOKEN)
  if (replica === undefined) {
    if (!membersOf(viewOf(state).config).includes(self)) return ended(ok(), UNTIL_WOKEN)
    const prepare = (_home: Replica, done: Done<void>): void => markFounded(member, done)
    return openHomeReplica(member, { isIgnored: () => state.home === undefined, prepare }, (opened) => {
      if (opened.ok) state.replica = opened.value
      ended(opened, 0)
    })
  }
  if (state.home === undefined) {
    if (replica.status().appliedIndex < store.index) return ended(ok(), settings.heartbeatIntervalMs / 4)
    state.home = replica
    member.options.metadataWitness?.(replica.status().appliedIndex, storage.engine, storage.engine)
    store.close(() => undefined)
    feed.close()
    world.diagnostics.log('info', 'became-home-server')
    state.onHome(replica)
    events.onMembers(replica.status().membership)
    events.onSpaces()
    events.onChange(replica.status())
  }
  // Until the replica's state is durable, a restart still needs the stored metadata.
  return storage.engine.checkpoint((flushed) => {
    if (!flushed.ok || member.isClosed) return ended(flushed)
    return identity.change({ isData: false }, (saved) =>
      saved.ok && !member.isClosed ? store.remove(() => ended(ok(), UNTIL_WOKEN)) : ended(saved),
    )
  })
}

/** Retries on a full disk, because the group is in the WAL by now and cannot be created again. */
function markFounded(member: MemberState, done: Done<void>): void {
  const { world, settings, identity, groups } = member
  if (member.isClosed) return groups.close(HOME_GROUP)
  return identity.change({ founded: true }, (saved) => {
    if (saved.ok && !member.isClosed) done(saved)
    else world.clock.setTimer(settings.electionTimeoutMs, () => markFounded(member, done))
  })
}

function metadataOf(state: DataServerState): Metadata {
  const { feed, store } = state
  const catalogue = (): MetadataView['catalogue'] => viewOf(state).catalogue
  const feedStatus = (): MetadataStatus => {
    const { config, membership } = viewOf(state)
    return { role: 'follower', ...feed.status, config, membership, appliedIndex: logIndex(store.index) }
  }
  const linearizable: Metadata['linearizable'] = (deadlineMs, done) => {
    if (state.home !== undefined) return state.home.linearizable(deadlineMs, done)
    // A barrier of the feed says nothing about a replica that has replaced it meanwhile.
    return feed.linearizable(deadlineMs, (result: Result<void>) =>
      state.home === undefined ? done(result) : linearizable(deadlineMs, done),
    )
  }
  return {
    spaces: () => state.home?.spaces() ?? catalogue().spaces,
    drained: (): ReadonlySet<MemberId> => state.home?.drained() ?? catalogue().drained,
    marks: () => state.home?.marks() ?? catalogue().marks,
    scaling: () => state.home?.scaling() ?? catalogue().scaling.current,
    clusterIdentity: () => (state.home === undefined ? catalogue().identity : state.home.clusterIdentity()),
    rootPasswordHashOf: (space) => (state.home ?? catalogue()).rootPasswordHashOf(space),
    tombstoneOf: (name) => (state.home ?? catalogue()).tombstoneOf(name),
    isReserved: (space) => (state.home ?? catalogue()).isReserved(space),
    permissionsIn: (space) => (state.home ?? catalogue()).permissionsIn(space),
    get userNumbers() {
      return (state.home ?? catalogue()).userNumbers
    },
    get auth() {
      return (state.home ?? viewOf(state)).auth
    },
    refusalOfClients: () => (state.home ?? viewOf(state).progress).refusalOfClients(),
    following: () => (state.home ?? viewOf(state).progress).following(),
    clusterRestore: () => (state.home ?? viewOf(state).progress).clusterRestore(),
    status: () => state.home?.status() ?? feedStatus(),
    linearizable,
    propose: (request, done) => (state.home ?? feed).propose(request, done),
  }
}
