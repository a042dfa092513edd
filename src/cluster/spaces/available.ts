/**
 * The copies of available spaces on this server. They share its log, engine and links; here each gets the messages,
 * link events and disk events that are its own. `catalogue-follower.ts` opens and closes them as the catalogue says.
 */
import type { ClusterId, Failure, GroupId, MemberId, Result } from '../../platform/base/index.ts'
import { err, failure, ok, spaceId } from '../../platform/base/index.ts'
import type { CausalCopy, CopyDistance } from '../../replication/crdt/index.ts'
import { openCopy } from '../../replication/crdt/index.ts'
import type { Replica } from '../../replication/replica/index.ts'
import { refusalOfValues, restoredInterval } from '../../replication/replica/index.ts'
import type { CopyDistanceView, PeerFrame, SpaceRecord } from '../../protocol/wire/index.ts'
import type { Directory, Groups, MemberContext, Past, ServerTransport } from '../member/index.ts'
import { lifeIdOf, LIMITS, quotaOf } from '../member/index.ts'
import type { DeviceTokens } from './device-tokens.ts'
import { createDeviceTokens } from './device-tokens.ts'
import type { ValueReads } from './value-reads.ts'
import { createValueReads } from './value-reads.ts'
import type { RefusalOfValues } from './value-users.ts'

/** What can be asked of an available space at a server that has a copy. */
export type AvailableCopy = Pick<CausalCopy, 'write' | 'watch' | 'confirm' | 'waitFor' | 'devices'> &
  ValueReads & {
    readonly name: string
    readonly clusterId: ClusterId
    readonly memberId: MemberId
    /** Says why a user of `default` may not read or write this space. Returns undefined if the user may. */
    readonly refusalOf: RefusalOfValues
    /**
     * Calls back once this copy has everything that all others had `ms` ago. Failure: stale, with the servers that
     * are away.
     */
    readonly fresh: (ms: number, done: (result: Result<void>) => void) => void
    /** Returns undefined if the copy has room for these further bytes, and quota-exceeded if it has not. */
    readonly refusalOfSize: (addedBytes: number) => Failure | undefined
    readonly deviceTokens: DeviceTokens
    /**
     * Whether the catalogue lists a copy on this server. If not, others have everything that it had, unless its disk
     * was lost.
     */
    readonly isAt: (server: MemberId) => boolean
    /** Asks how far the copies are apart. The one here comes first. */
    readonly distance: (done: (copies: readonly CopyDistanceView[]) => void) => void
  }

/** What the moves of copies have to know of a copy: whether it has what others have, and the reverse. */
export type ComparedCopy = Pick<CausalCopy, 'hasAllOf' | 'canGo' | 'askAgain'>

export interface AvailableCopies {
  /**
   * Recovers the copy, or begins it. `beforeStart` is called once the log has the copy, which tells and hears nothing
   * until `start` is called: others delete what they believe is here.
   */
  open(space: SpaceRecord, done: () => void, beforeStart?: (start: () => void) => void): void
  isOpen(space: GroupId): boolean
  /** Lets clients use the copy from now on. */
  serve(space: GroupId): void
  /**
   * Returns the copy here if clients may use it. A copy that joins is left out because it does not have everything yet,
   * and one that leaves because it must not get more.
   */
  get(space: GroupId): AvailableCopy | undefined
  /**
   * Returns how many writes the copy here has, its own and those of others, and how much it has grown. Returns
   * undefined if there is no copy.
   */
  figuresOf(space: GroupId): { readonly writes: number; readonly grownBytes: number } | undefined
  /**
   * Returns how far the copies are apart, as far as the copy here knows. That copy comes first. The list is empty if
   * there is none.
   */
  distances(space: GroupId): readonly CopyDistanceView[]
  /**
   * Returns what the copy here knows of the others, from which its moves follow. Returns undefined if there is no copy.
   */
  comparedWithOthers(space: GroupId): ComparedCopy | undefined
  close(space: GroupId): void
  /** Lets the copies look for others to exchange writes with. Call it after each change of the catalogue. */
  look(): void
  onFrame(from: MemberId, frame: Extract<PeerFrame, { type: 'causal' }>): void
  onUp(peer: MemberId): void
  onDown(peer: MemberId): void
  onDrain(peer: MemberId): void
  /**
   * Calls back once the copies on other servers have what was written here, as far as they can be reached, or after
   * a second.
   */
  handOver(done: () => void): void
  closeAll(): void
}

export type AvailableCopiesContext = Pick<MemberContext, 'world' | 'options' | 'storage'> & {
  readonly self: MemberId
  readonly cluster: ClusterId
  readonly groups: Pick<Groups, 'recovered'>
  readonly transport: Pick<ServerTransport, 'of'>
  readonly home: () => Replica | undefined
  readonly directory: Pick<Directory, 'nameOf'>
  readonly past: Pick<Past, 'tellOfSpace'>
  /** Returns how large the space is on this server, or undefined until it has been counted. */
  readonly sizeOf: (space: GroupId) => number | undefined
}

type Open = {
  readonly copy: CausalCopy
  readonly face: AvailableCopy
  readonly stopListening: () => void
  isServing: boolean
  /** Whether its disk has kept it from storing writes for a while. */
  isStuck: boolean
}

export function createAvailableCopies(context: AvailableCopiesContext): AvailableCopies {
  const { world, options, storage, self, cluster, groups, transport, home, directory, past, sizeOf } = context
  const { nameOf } = directory
  const { log, engine } = storage
  const quotaBytes = quotaOf(options.quotaBytes)
  const readsOf = createValueReads(world)
  const deviceTokens = createDeviceTokens(options.clusterKey)
  const copies = new Map<GroupId, Open>()
  /** Copies that have just begun here. They are empty, and know of no other copy. */
  const beginning = new Set<GroupId>()
  let isClosed = false

  /**
   * Leaves out the copies of removed servers, which may stay in the catalogue for long if there is no place for others.
   */
  const listed = (space: GroupId): SpaceRecord['copies'] => {
    const replica = home()
    const record = replica?.spaces().find(({ number }) => number === space)
    return record?.copies.filter(({ server }) => replica?.status().membership.removed.has(server) !== true) ?? []
  }
  const peersOf = (space: GroupId): readonly MemberId[] =>
    listed(space).flatMap(({ server }) => (server === self ? [] : [server]))
  const close = (space: GroupId): void => {
    const open = copies.get(space)
    copies.delete(space)
    open?.stopListening()
    open?.copy.close()
  }

  const distanceOf = ({ server = self, lacks, behindMs, awayMs }: CopyDistance): CopyDistanceView => ({
    memberId: server,
    name: nameOf(server),
    lacks: lacks ?? 0,
    behindMs: Math.round(behindMs),
    awayMs: Math.ceil(awayMs),
    unknown: lacks === undefined,
  })

  return {
    open({ number, name }, done, beforeStart) {
      const { sendBulk } = transport.of(number)
      if (beforeStart !== undefined) beginning.add(number)
      const copyOptions = {
        group: number,
        interval: restoredInterval(spaceId(number)),
        keepEntries: options.tuning?.keepEntries ?? LIMITS.replica.keepEntries,
      }
      const environment = {
        world,
        log,
        engine,
        recovered: groups.recovered(number),
        ...(beforeStart && { beforeStart }),
        peers: () => peersOf(number),
        onStall: (sinceMs: number | undefined) => tellStall(past, number, copies.get(number), sinceMs),
        send: (to: MemberId, message: Extract<PeerFrame, { type: 'causal' }>['message']) =>
          sendBulk(to, { type: 'causal', group: number, message }),
      }
      openCopy(copyOptions, environment, (copy) => {
        beginning.delete(number)
        if (isClosed) return copy.close()
        const face: AvailableCopy = {
          name,
          clusterId: lifeIdOf(cluster, number),
          memberId: self,
          refusalOf(caller, access) {
            const replica = home()
            if (replica === undefined) return failure('stopping', 'this server is shutting down')
            return refusalOfValues(replica.auth, caller, { name, rights: replica.rightsIn(number) }, access)
          },
          write: copy.write,
          ...readsOf(copy),
          watch: copy.watch,
          confirm: copy.confirm,
          waitFor: copy.waitFor,
          fresh: (ms, done) =>
            copy.within(ms, (late) => done(late.length === 0 ? ok() : err(stale(ms, late.map(nameOf))))),
          // A copy that has just begun has only what it has grown by, and a recovered one is counted soon.
          refusalOfSize: (added) => overQuota(sizeOf(number) ?? Math.max(0, copy.grownBytes), added, quotaBytes),
          devices: copy.devices,
          deviceTokens,
          isAt: (server) => listed(number).some((one) => one.server === server),
          distance: (done) => copy.measure((copies) => done(copies.map(distanceOf))),
        }
        copies.set(number, { copy, face, stopListening: storage.listen(copy), isServing: false, isStuck: false })
        return done()
      })
    },
    isOpen: (space) => copies.has(space),
    serve(space) {
      const open = copies.get(space)
      if (open === undefined) return
      open.isServing = true
      if (!open.isStuck) past.tellOfSpace(space, { type: 'serves' })
    },
    get(space) {
      const open = copies.get(space)
      const stays = listed(space).findLast(({ server }) => server === self)?.state === 'stays'
      return open?.isServing === true && stays ? open.face : undefined
    },
    figuresOf(space) {
      const copy = copies.get(space)?.copy
      if (copy === undefined) return undefined
      let writes = 0
      for (const count of copy.vector.values()) writes += count
      return { writes, grownBytes: copy.grownBytes }
    },
    distances: (space) => copies.get(space)?.copy.distances().map(distanceOf) ?? [],
    comparedWithOthers: (space) => copies.get(space)?.copy ?? (beginning.has(space) ? EMPTY_COPY : undefined),
    close,
    look() {
      for (const { copy } of copies.values()) copy.look()
    },
    onFrame(from, { group, message }) {
      copies.get(group)?.copy.onMessage(from, message)
      // Other servers' reads with a bound on their age wait for this answer, and the disk here may be full for a long
      // time.
      if (beginning.has(group) && message.type === 'what')
        transport.of(group).sendBulk(from, {
          type: 'causal',
          group,
          message: { type: 'have', number: message.number, vector: new Map() },
        })
    },
    onUp(peer) {
      for (const { copy } of copies.values()) copy.onUp(peer)
    },
    onDown(peer) {
      for (const { copy } of copies.values()) copy.onDown(peer)
    },
    onDrain(peer) {
      for (const { copy } of copies.values()) copy.onDrain(peer)
    },
    handOver(done) {
      let open = copies.size
      if (open === 0) return done()
      for (const { copy } of copies.values())
        copy.confirm(Number.POSITIVE_INFINITY, () => {
          open--
          if (open === 0) done()
        })
    },
    closeAll() {
      isClosed = true
      for (const space of Array.from(copies.keys())) close(space)
    },
  }
}

const EMPTY_COPY: ComparedCopy = { hasAllOf: () => false, canGo: () => true, askAgain() {} }

function tellStall(
  past: AvailableCopiesContext['past'],
  space: GroupId,
  open: Open | undefined,
  sinceMs: number | undefined,
): void {
  if (open === undefined) return
  open.isStuck = sinceMs !== undefined
  if (open.isServing) past.tellOfSpace(space, sinceMs === undefined ? { type: 'serves' } : { type: 'stuck', sinceMs })
}

function overQuota(sizeBytes: number, addedBytes: number, quotaBytes: number): Failure | undefined {
  if (sizeBytes + addedBytes < quotaBytes) return undefined
  const text = `the copy at this server has ${sizeBytes} bytes, the write may add ${addedBytes}`
  return failure('quota-exceeded', `${text}, and the quota of a space is ${quotaBytes}`)
}

function stale(ms: number, servers: readonly string[]): Failure {
  const text = `this copy may lack what ${servers.join(' and ')} had ${ms} ms ago, and cannot ask`
  return failure('stale', text, { servers: servers.join(',') })
}
