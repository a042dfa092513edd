/**
 * The placement map: a watched cache of each placement group's replica set. Creates the records before the first blob
 * is written.
 */
import type { AnyFailure, Done, GatedFeature, MemberId, Result } from '../../platform/base/index.ts'
import { err, failure, latin1, ok, DEFAULT_REPLICAS } from '../../platform/base/index.ts'
import { PLACEMENT_GROUPS } from '../../storage/blobs/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { createDrainCheck, hasReplicaOn } from './drain-check.ts'
import type { PlacementGroup, PlacementGroupRecord } from './records.ts'
import { decodePlacementGroup, encodePlacementGroup } from './records.ts'
import { createChanges, type ChangeReplicas } from './replica-set-changes.ts'
import { randomReplicaId, placeNew, type AddressedServer } from '../../cluster/placement/index.ts'
import type { World } from '../../platform/world/index.ts'
import { FENCE_KEY, putOp, GROUP_RECORDS, placementGroupKey, unchanged, type MetadataSpace } from '../metadata/index.ts'

/** A transaction has at most 128 operations. */
const MAX_BATCH = 64
const RETRY_MS = 200
const TIMEOUT_MS = 10_000

export interface PlacementMap {
  /** Starts watching the placement group records, if the object metadata space exists. */
  start(): void
  get(shard: number): PlacementGroup | undefined
  all(): readonly PlacementGroup[]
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
  whenMade(done: (result: Result<void>) => void): void
  readonly change: ChangeReplicas
  close(): void
}

export type PlacementMapContext = {
  readonly world: World
  readonly files: MetadataSpace
  readonly places: () => readonly AddressedServer[]
  readonly need: (what: GatedFeature, deadlineMs: number, done: (result: Result<void>) => void) => void
  /** See `closing.ts`. */
  readonly passFence: (done: Done<number, AnyFailure>) => void
  /** Called when a known placement group changes. */
  readonly onChange: (shard: PlacementGroup, before: PlacementGroupRecord) => void
  /** Called for a placement group created after the initial load. */
  readonly onNew: (shard: PlacementGroup) => void
  /** Called after the placement map's initial load, and after each reload that follows missed watch events. */
  readonly onLoad: () => void
}

export function createPlacementMap({
  world,
  files,
  places,
  need,
  passFence,
  onChange,
  onNew,
  onLoad,
}: PlacementMapContext): PlacementMap {
  const shards = new Map<number, PlacementGroup>()
  /** Whether the placement map's initial load is complete. */
  let isRead = false
  let isWatching = false
  let waiting: ((result: Result<void>) => void)[] = []
  let isMaking = false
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
    if (!record.ok || (shards.get(number)?.revision ?? 0) >= stored.modRevision) return
    const shard = { ...record.value, number, revision: stored.modRevision }
    const before = shards.get(number)
    shards.set(number, shard)
    if (before !== undefined) onChange(shard, before)
    else if (isRead) onNew(shard)
  }

  const look = (): void => {
    if (stop !== undefined || isClosed || !files.exists()) return
    stop = files.follow({
      prefix: GROUP_RECORDS,
      onRead(stored) {
        isRead = false
        for (const one of stored) take(one)
        isRead = true
        onLoad()
        settle()
      },
      onChange({ stored, isDeleted }) {
        if (!isDeleted) take(stored)
        settle()
      },
      onConnected: (hears) => void (isWatching = hears),
    })
  }

  const settle = (): void => {
    if (shards.size === PLACEMENT_GROUPS) notify(ok())
    else if (waiting.length > 0) make()
  }

  /** Creates the missing placement group records. If several servers race, the first wins. */
  const make = (): void => {
    if (isMaking || !isRead) return
    isMaking = true
    const ended = (result: Result<void>): void => {
      isMaking = false
      if (!result.ok) notify(result)
      // The fence may have failed a transaction, and then no watch event follows.
      else if (waiting.length > 0) world.clock.setTimer(RETRY_MS, settle)
    }
    need('blobs', untilMs(), (allowed) => {
      if (!allowed.ok) return ended(allowed)
      const missing = Array.from({ length: PLACEMENT_GROUPS }, (_, shard) => shard).filter(
        (shard) => !shards.has(shard),
      )
      return passFence((fence) => {
        if (!fence.ok) return ended(err(failure('no-leader', fence.error.message)))
        return makeSome(missing, Array.from(shards.values()), fence.value, ended)
      })
    })
  }

  const makeSome = (
    missing: readonly number[],
    known: readonly PlacementGroupRecord[],
    fence: number,
    done: (result: Result<void>) => void,
  ): void => {
    const now = missing.slice(0, MAX_BATCH)
    if (now.length === 0) return done(ok())
    const all = Array.from(known)
    for (let i = 0; i < now.length; i++) {
      const copies = placeNew(DEFAULT_REPLICAS, places(), all).map((server) => ({
        id: randomReplicaId(world),
        server,
        state: 'stays' as const,
        reason: 'created' as const,
      }))
      if (copies.length === 0) return done(err(failure('no-leader', 'no server can store objects now')))
      all.push({ copies })
    }
    const request = {
      compare: [...now.map((shard) => unchanged(placementGroupKey(shard), 0)), unchanged(FENCE_KEY, fence)],
      success: now.map((shard, at) =>
        putOp(placementGroupKey(shard), encodePlacementGroup(all[known.length + at] as PlacementGroupRecord)),
      ),
      failure: [],
    }
    return files.commit(request, { untilMs: untilMs() }, (made) => {
      if (!made.ok) return done(err(failure('no-leader', made.error.message)))
      return makeSome(missing.slice(MAX_BATCH), all, fence, done)
    })
  }

  const all = (): readonly PlacementGroup[] => Array.from(shards.values())

  const isOn = (server: MemberId): boolean => {
    if (isRead && isWatching) return all().some((shard) => hasReplicaOn(shard, server))
    world.endOfTurn(look)
    return files.exists()
  }

  return {
    start: look,
    get: (shard) => shards.get(shard),
    all,
    isOn,
    mayBeOn: createDrainCheck(world, files, isOn),
    whenMade(done) {
      if (shards.size === PLACEMENT_GROUPS) return done(ok())
      waiting.push(done)
      look()
      return settle()
    },
    change: createChanges(world, files),
    close() {
      isClosed = true
      stop?.()
    },
  }
}
