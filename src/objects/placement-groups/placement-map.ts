/**
 * The placement map: a watched cache of each placement group's replica set. Creates the records before the first blob
 * is written.
 */
import type { AnyFailure, Done, Failure, MemberId, Result } from '../../platform/base/index.ts'
import { err, failure, latin1, ok, DEFAULT_REPLICAS } from '../../platform/base/index.ts'
import { PLACEMENT_GROUPS } from '../../storage/blobs/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { createDrainCheck, hasReplicaOn } from './drain-check.ts'
import type { PlacementGroup, PlacementGroupRecord } from './records.ts'
import { decodePlacementGroup, encodePlacementGroup } from './records.ts'
import { createChanges, type ChangeReplicas } from './replica-set-changes.ts'
import { randomReplicaId, placeNew, type AddressedServer } from '../../cluster/placement/index.ts'
import type { World } from '../../platform/world/index.ts'
import {
  FENCE_KEY,
  putOp,
  GROUP_RECORDS,
  placementGroupKey,
  storageFailureOf,
  unchanged,
  type MetadataSpace,
} from '../metadata/index.ts'

/** A transaction has at most 128 operations. */
const MAX_BATCH = 64
const RETRY_MS = 200
const TIMEOUT_MS = 10_000

const refusalOf = (error: AnyFailure): Failure => storageFailureOf(error) ?? failure('no-leader', error.message)

export interface PlacementMap {
  /** Starts watching the placement group records, if the object metadata space exists. */
  start(): void
  get(group: number): PlacementGroup | undefined
  all(): readonly PlacementGroup[]
  /** Whether it has started, and still waits for its first read. */
  isLoading(): boolean
  /** The same, or undefined while the map's watch is down. */
  current(): readonly PlacementGroup[] | undefined
  /**
   * Whether the cached placement map has a replica on the given server. Conservatively true while the map's watch is
   * down.
   */
  isOn(server: MemberId): boolean
  /**
   * Whether the given server may hold blob replicas. True until a fresh read finds none: the cached map may be stale,
   * and a server with replicas must not leave the cluster.
   */
  mayBeOn(server: MemberId): boolean
  /** Calls back once all placement group records exist, creating them if needed. */
  whenCreated(done: (result: Result<void>) => void): void
  readonly change: ChangeReplicas
  close(): void
}

export type PlacementMapContext = {
  readonly world: World
  readonly metadata: MetadataSpace
  readonly places: () => readonly AddressedServer[]
  /** See `closing.ts`. */
  readonly passFence: (done: Done<number, AnyFailure>) => void
  /** Called when a known placement group changes. */
  readonly onChange: (group: PlacementGroup, before: PlacementGroupRecord) => void
  /** Called for a placement group created after the initial load. */
  readonly onNew: (group: PlacementGroup) => void
  /** Called after the placement map's initial load, and after each reload that follows missed watch events. */
  readonly onLoad: () => void
}

export function createPlacementMap({
  world,
  metadata,
  places,
  passFence,
  onChange,
  onNew,
  onLoad,
}: PlacementMapContext): PlacementMap {
  const groups = new Map<number, PlacementGroup>()
  /** Whether the placement map's initial load is complete. */
  let isRead = false
  let isWatching = false
  let waiting: ((result: Result<void>) => void)[] = []
  let isCreating = false
  let isClosed = false
  let stop: (() => void) | undefined
  const untilMs = (): number => world.clock.monotonicMs() + TIMEOUT_MS

  const notify = (result: Result<void>): void => {
    const waiters = waiting
    waiting = []
    for (const done of waiters) done(result)
  }

  const take = (stored: KeyValue): void => {
    const number = Number.parseInt(latin1(stored.key).slice(GROUP_RECORDS.length), 16)
    const record = decodePlacementGroup(stored.value)
    if (!record.ok || (groups.get(number)?.revision ?? 0) >= stored.modRevision) return
    const group = { ...record.value, number, revision: stored.modRevision }
    const before = groups.get(number)
    groups.set(number, group)
    if (before !== undefined) onChange(group, before)
    else if (isRead) onNew(group)
  }

  const startWatching = (): void => {
    if (stop !== undefined || isClosed || !metadata.exists()) return
    stop = metadata.follow({
      prefix: GROUP_RECORDS,
      onRead(stored) {
        isRead = false
        for (const pair of stored) take(pair)
        isRead = true
        onLoad()
        settle()
      },
      onChange({ stored, isDeleted }) {
        if (!isDeleted) take(stored)
        settle()
      },
      onConnected: (onChange) => void (isWatching = onChange),
    })
  }

  const settle = (): void => {
    if (groups.size === PLACEMENT_GROUPS) notify(ok())
    else if (waiting.length > 0) createGroups()
  }

  /** Creates the missing placement group records. If several servers race, the first wins. */
  const createGroups = (): void => {
    if (isCreating || !isRead) return
    isCreating = true
    const done = (result: Result<void>): void => {
      isCreating = false
      if (!result.ok) notify(result)
      // The fence may have failed a transaction, and then no watch event follows.
      else if (waiting.length > 0) world.clock.setTimer(RETRY_MS, settle)
    }
    const missing = Array.from({ length: PLACEMENT_GROUPS }, (_, group) => group).filter((group) => !groups.has(group))
    return passFence((fence) => {
      if (!fence.ok) return done(err(refusalOf(fence.error)))
      return createBatch(missing, Array.from(groups.values()), fence.value, done)
    })
  }

  const createBatch = (
    missing: readonly number[],
    existing: readonly PlacementGroupRecord[],
    fence: number,
    done: (result: Result<void>) => void,
  ): void => {
    const now = missing.slice(0, MAX_BATCH)
    if (now.length === 0) return done(ok())
    const all = Array.from(existing)
    for (let i = 0; i < now.length; i++) {
      const copies = placeNew(DEFAULT_REPLICAS, places(), all).map((server) => ({
        id: randomReplicaId(world),
        server,
        state: 'stays' as const,
        reason: 'created' as const,
      }))
      if (copies.length === 0) {
        const code = places().some(({ isFull }) => isFull) ? 'disk-full' : 'no-leader'
        return done(err(failure(code, 'no server can store objects now')))
      }
      all.push({ copies })
    }
    const request = {
      compare: [...now.map((group) => unchanged(placementGroupKey(group), 0)), unchanged(FENCE_KEY, fence)],
      success: now.map((group, at) =>
        putOp(placementGroupKey(group), encodePlacementGroup(all[existing.length + at] as PlacementGroupRecord)),
      ),
      failure: [],
    }
    return metadata.commit(request, { untilMs: untilMs() }, (created) => {
      if (!created.ok) return done(err(refusalOf(created.error)))
      return createBatch(missing.slice(MAX_BATCH), all, fence, done)
    })
  }

  const all = (): readonly PlacementGroup[] => Array.from(groups.values())

  const current: PlacementMap['current'] = () => {
    if (isRead && isWatching) return all()
    world.endOfTurn(startWatching)
    return undefined
  }
  const isOn = (server: MemberId): boolean =>
    current()?.some((group) => hasReplicaOn(group, server)) ?? metadata.exists()

  return {
    start: startWatching,
    isLoading: () => stop !== undefined && !isRead,
    get: (group) => groups.get(group),
    all,
    current,
    isOn,
    mayBeOn: createDrainCheck(world, metadata, isOn),
    whenCreated(done) {
      if (groups.size === PLACEMENT_GROUPS) return done(ok())
      waiting.push(done)
      startWatching()
      return settle()
    },
    change: createChanges(world, metadata),
    close() {
      isClosed = true
      stop?.()
    },
  }
}
