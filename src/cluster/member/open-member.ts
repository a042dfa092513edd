/**
 * Opens and closes a member: data directory, identity, storage, peer connections and home group. It serves only once
 * all are open, and a failed step rolls back the earlier ones.
 */
import { err, failure, ok, type Result, equalBytes } from '../../platform/base/index.ts'
import type { Address, World } from '../../platform/world/index.ts'
import { openIdentity, type BootstrapInfo } from './members/identity.ts'
import { openJwtSigner, type JwtSigner } from './users/jwt.ts'
import { openLineage } from './members/lineage-file.ts'
import { discardIfAbandoned } from './storage/blank-directory.ts'
import { confirmFounders } from './members/lost-disk.ts'
import { startAutomaticFinish } from './members/automatic-finish.ts'
import { placeEtcdGuard } from './storage/etcd-guard.ts'
import { stopPermanently } from './members/removal.ts'
import { openHostedReplicas, type HostedReplicas } from './storage/hosted-replicas.ts'
import type { MemberListener } from './member-listener.ts'
import type { MemberState } from './member.ts'
import { closeMember, closeFiles, createMember, type StoredMember } from './create-member.ts'
import { memberListMismatch } from './members/directory.ts'
import { resolveOptions, type Settings } from './options.ts'
import { openHomeReplica } from './metadata/home-events.ts'
import type { Metadata } from './metadata/metadata.ts'
import { BCRYPT_COST, createPasswords } from './users/passwords.ts'
import { removeReserveFile } from './storage/reserve-file.ts'
import { openStorage, type Storage } from './storage/storage.ts'
import {
  findClusterKey,
  saveClusterKey,
  keyMissing,
  SAME_KEYS,
  type ClusterKey,
  type FetchKey,
} from './storage/cluster-key.ts'
import type { MemberOptions, ServerEvent, ServerOptions } from './types.ts'
import { forgetFormerPeers, pinPublishedInstances } from './members/known-peers.ts'
import { checkStoredState } from './storage/startup-check.ts'
import { createKeyring, type Keyring } from './users/keyring.ts'

/** Asks a running cluster to add this server, and calls back with its bootstrap information. */
export type JoinCluster = (
  request: {
    readonly endpoints: readonly Address[]
    readonly address: Address
    readonly name: string
    readonly keys: Keyring
  },
  done: (result: Result<BootstrapInfo>) => void,
) => void

const CANNOT_JOIN: JoinCluster = (_request, done) =>
  done(err(failure('unimplemented', 'cannot join a cluster: this server was opened without a join function')))

export type OpenOptions<Listener extends MemberListener> = {
  readonly world: World
  readonly options: ServerOptions
  readonly onEvent: (event: ServerEvent) => void
  readonly join?: JoinCluster
  readonly fetchKey?: FetchKey | undefined
  /** Creates the receiver of the member's events. It may use the member from the next turn on. */
  readonly listen: (member: MemberState) => Listener
}

type OpenRequest = Pick<OpenOptions<MemberListener>, 'world' | 'options' | 'onEvent' | 'fetchKey'>

/** A running member with its metadata recovered. */
export type OpenedMember<Listener extends MemberListener> = {
  readonly member: MemberState
  readonly home: Metadata
  readonly listener: Listener
  /** The persisted list of the space replicas that this server hosts. */
  readonly hostedReplicas: HostedReplicas
  /** Makes everything durable, and unlocks the data directory. */
  readonly close: (done: () => void) => void
}

/** Opens a member. Errors: those of `resolveOptions`, the disk, `join`, and WAL and engine recovery. */
export function openMember<Listener extends MemberListener>(
  request: OpenOptions<Listener>,
  done: (result: Result<OpenedMember<Listener>>) => void,
): void {
  const { world, options } = request
  const resolved = resolveOptions(options)
  if (!resolved.ok) return done(resolved)
  const jwt = options.jwt === undefined ? ok(undefined) : openJwtSigner(world, options.jwt)
  if (!jwt.ok) return done(jwt)
  lockWithReserve(request, (lock) => {
    if (!lock.ok) return done(lock)
    const release = lock.value
    const refuse = (result: Result<never>): void => {
      release()
      done(result)
    }
    loadClusterKey(request, resolved.value, (key) => {
      if (!key.ok) return refuse(key)
      const { key: clusterKey, isNew } = key.value
      const resolvedOptions: ResolvedOpenOptions<Listener> = {
        ...request,
        options: { ...options, clusterKey },
        isKeyNew: isNew,
        settings: resolved.value,
        jwt: jwt.value,
      }
      loadIdentity(resolvedOptions, (stored) => {
        if (!stored.ok) return refuse(stored)
        const { identity } = stored.value
        openStorage(world, options, resolvedOptions.settings.engine, (storage) => {
          if (!storage.ok) return refuse(storage)
          openHostedReplicas(world, options.dataDirectory, (hostedReplicas) => {
            if (!hostedReplicas.ok) return storage.value.abandon(() => refuse(hostedReplicas))
            const damage = checkStoredState(options.dataDirectory, identity, storage.value, hostedReplicas.value)
            if (damage !== undefined) return storage.value.abandon(() => refuse(err(damage)))
            begin(resolvedOptions, storage.value, stored.value, (result) => {
              if (!result.ok) return storage.value.abandon(() => refuse(result))
              const { member } = result.value
              return done(
                ok({
                  ...result.value,
                  hostedReplicas: hostedReplicas.value,
                  close: createClose(member, hostedReplicas.value, release),
                }),
              )
            })
          })
        })
      })
    })
  })
}

type ResolvedOpenOptions<Listener extends MemberListener = MemberListener> = OpenOptions<Listener> & {
  readonly options: MemberOptions
  /** True if the cluster key was generated or fetched at this start and is not on disk yet. */
  readonly isKeyNew: boolean
  readonly settings: Settings
  readonly jwt: JwtSigner | undefined
}

function createClose(
  member: MemberState,
  hostedReplicas: HostedReplicas,
  release: () => void,
): (done: () => void) => void {
  return (done) => {
    closeMember(member)
    member.storage.close(() =>
      // Unlock the data directory only after the last write.
      member.identity.whenIdle(() =>
        hostedReplicas.whenIdle(() =>
          closeFiles(member, () => {
            release()
            done()
          }),
        ),
      ),
    )
  }
}

/** Creates and locks the data directory: two servers sharing one would lose acknowledged writes. */
function lockDirectory({ world, options, onEvent }: OpenRequest, done: (result: Result<() => void>) => void): void {
  world.disk.makeDirectory(options.dataDirectory, (created) => {
    if (!created.ok) return done(created)
    world.disk.lock(options.dataDirectory, (locked) => {
      if (!locked.ok) return done(locked)
      const { weakness } = locked.value
      if (weakness !== undefined) {
        world.diagnostics.log('warn', 'data-directory-exposed', { message: weakness })
        onEvent({ type: 'warning', message: weakness })
      }
      done(ok(() => locked.value.release()))
    })
  })
}

/** Also deletes the reserve file, because a start writes to a disk that may be full. If that fails, it may still fit. */
function lockWithReserve(request: OpenRequest, done: (result: Result<() => void>) => void): void {
  const { world, options } = request
  lockDirectory(request, (lock) => {
    if (!lock.ok && lock.error.code !== 'disk-full') return done(lock)
    removeReserveFile(world.disk, options.dataDirectory, () => (lock.ok ? done(lock) : lockDirectory(request, done)))
  })
}

/** Loads the cluster key and reports any warning about it. */
function loadClusterKey(
  { world, options, onEvent, fetchKey }: OpenRequest,
  { bootstrapInfo }: Settings,
  done: (result: Result<ClusterKey>) => void,
): void {
  const accepted = options.acceptClusterKey
  const sources = { configured: options.clusterKey, accepted, fetchKey, isAlone: bootstrapInfo?.members.length === 1 }
  findClusterKey(world, options.dataDirectory, sources, (found) => {
    if (found.ok && accepted !== undefined && equalBytes(found.value.key, accepted)) return done(err(SAME_KEYS))
    const warning = found.ok ? found.value.warning : undefined
    if (warning !== undefined) {
      world.diagnostics.log('warn', 'other-cluster-key-kept', { message: warning })
      onEvent({ type: 'warning', message: warning })
    }
    done(found)
  })
}

function loadIdentity(
  { world, options, settings, join = CANNOT_JOIN }: ResolvedOpenOptions,
  done: (result: Result<StoredMember>) => void,
): void {
  const { name, address, bootstrapInfo } = settings
  const begin = (begun: (result: Result<BootstrapInfo>) => void): void => {
    if (bootstrapInfo !== undefined) begun(ok(bootstrapInfo))
    else join({ endpoints: settings.join, address, name, keys: createKeyring(options) }, begun)
  }
  const token = bootstrapInfo === undefined ? undefined : (options.clusterToken ?? '')
  const hasFounders = (bootstrapInfo?.members.length ?? 0) > 1
  const expected = { name, address, token, hasFounders, reservesIncarnations: options.isEmbedded === true }
  const directory = options.dataDirectory
  const open = (): void =>
    openIdentity(world, directory, expected, begin, (identity) => {
      if (!identity.ok) return done(identity)
      return openLineage(world, directory, identity.value, (lineage) =>
        done(lineage.ok ? ok({ identity: identity.value, lineage: lineage.value }) : lineage),
      )
    })
  if (bootstrapInfo !== undefined) return open()
  return discardIfAbandoned(world, directory, name, (discarded) => (discarded.ok ? open() : done(discarded)))
}

type StartedMember<Listener extends MemberListener> = Pick<OpenedMember<Listener>, 'member' | 'home' | 'listener'>

function begin<Listener extends MemberListener>(
  resolvedOptions: ResolvedOpenOptions<Listener>,
  storage: Storage,
  stored: StoredMember,
  done: (result: Result<StartedMember<Listener>>) => void,
): void {
  const { world, options, settings, onEvent, jwt, listen } = resolvedOptions
  const passwords = createPasswords(world, options.bcryptCost ?? BCRYPT_COST.usual)
  const keys = createKeyring(options)
  const context = { world, options, keys, settings, storage, onEvent, passwords, jwt, listener: () => listener }
  const member = createMember(context, stored)
  const listener = listen(member)
  const abort = (result: Result<never>): void => {
    closeMember(member)
    closeFiles(member, () => done(result))
  }
  const serve = (opened: Result<Metadata>): void => {
    if (!opened.ok) return abort(opened)
    const home = opened.value
    onFirstMembership(member, home)
    removeLeftovers(member)
    if (options.listeners !== undefined) placeEtcdGuard(world, member.tasks, options.dataDirectory)
    startAutomaticFinish(member)
    // A single-member cluster elects its leader before it serves.
    if (home.status().role === 'leader') world.endOfTurn(member.automaticRaise.wake)
    return done(ok({ member, home, listener }))
  }
  const { dataServer } = member
  if (dataServer !== undefined)
    return saveNewKey(resolvedOptions, true, (saved) => (saved.ok ? dataServer.open(serve) : abort(saved)))
  return openHomeReplica(
    member,
    { prepare: (home, saved) => saveNewKey(resolvedOptions, home.status().membership.members.length > 1, saved) },
    serve,
  )
}

/**
 * Persists a new cluster key. Fails if it was generated although there are other members, which would all reject it.
 */
function saveNewKey(
  { world, options, isKeyNew, fetchKey }: ResolvedOpenOptions,
  hasPeers: boolean,
  done: (result: Result<void>) => void,
): void {
  if (!isKeyNew) return done(ok())
  if (hasPeers && fetchKey === undefined) return done(err(keyMissing()))
  return saveClusterKey(world, options.dataDirectory, options.clusterKey, done)
}

const LEFTOVERS_MS = 10_000

/** Call only after recovery has succeeded. Later runs retry what a defragmentation has failed to remove. */
function removeLeftovers({ storage, tasks }: MemberState): void {
  const { leftovers } = storage.engine
  if (leftovers === undefined) return
  tasks.begin({ name: 'remove-old-data-files', everyMs: LEFTOVERS_MS, step: (ended) => leftovers.remove(ended) }).wake()
}

function onFirstMembership(member: MemberState, home: Metadata): void {
  const { membership } = home.status()
  member.levelAnnouncements.onMembers(membership)
  confirmFounders(member, membership)
  member.directory.changed(membership)
  forgetFormerPeers(member.identity, membership)
  pinPublishedInstances(member.identity, membership)
  const { cluster = [], isEmbedded } = member.options
  // The list of a single embedded server is a default, and its port may differ at each start.
  const isDefaultList = isEmbedded === true && cluster.length === 1 && membership.members.length === 1
  const difference = isDefaultList ? undefined : memberListMismatch(cluster, membership)
  if (difference !== undefined) {
    member.world.diagnostics.log('warn', 'cluster-list-differs', { message: difference })
    member.onEvent({ type: 'warning', message: difference })
  }
  if (membership.removed.has(member.self)) stopPermanently(member, 'removed')
  member.publishing.wake()
}
