/**
 * The placement map: a watched cache of each placement group's replica set. Creates the records before the first blob
 * is written.
 */
import type { LeveledFunction, MemberId, Result } from '../../platform/base/index.ts'
import { err, failure, latin1, ok, DEFAULT_COPIES } from '../../platform/base/index.ts'
import { SHARDS } from '../../storage/blobs/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { createEmptiness, hasCopyOn } from './emptiness.ts'
import type { Shard, ShardRecord } from './records.ts'
import { decodeShard, encodeShard } from './records.ts'
import type { ChangeShard } from './shard-changes.ts'
import { createChanges } from './shard-changes.ts'
import type { ServerPlace } from '../../cluster/placement/index.ts'
import { drawCopyId, placeNew } from '../../cluster/placement/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { FilesSpace } from '../metadata/index.ts'
import { putting, SHARD_RECORDS, shardKey, unchanged } from '../metadata/index.ts'

/** A transaction has at most 128 operations. */
const AT_ONCE = 64
const PATIENCE_MS = 10_000

export interface ShardMap {
  /** Starts the watch, if the object metadata space exists. */
  look(): void
  get(shard: number): Shard | undefined
  all(): readonly Shard[]
  /** Whether the cached map has a replica on the server. Conservatively true while the watch is down. */
  isOn(server: MemberId): boolean
  /**
   * Whether the server may have a replica. True until a fresh read finds none: the cache may be stale, and a server
   * with replicas must not leave the cluster.
   */
  mayBeOn(server: MemberId): boolean
  /** Calls back once all placement group records exist, creating them if needed. */
  whenMade(done: (result: Result<void>) => void): void
  readonly change: ChangeShard
  close(): void
}

export type ShardMapContext = {
  readonly world: World
  readonly files: FilesSpace
  readonly places: () => readonly ServerPlace[]
  readonly need: (what: LeveledFunction, deadlineMs: number, done: (result: Result<void>) => void) => void
  /** Called when a known placement group changes. */
  readonly onChange: (shard: Shard, before: ShardRecord) => void
  /** Called for a placement group created after the initial load. */
  readonly onNew: (shard: Shard) => void
  /** Called after the initial load, and after each reload that follows missed watch events. */
  readonly onLoad: () => void
}

export function createShardMap({ world, files, places, need, onChange, onNew, onLoad }: ShardMapContext): ShardMap {
  const shards = new Map<number, Shard>()
  /** Whether the initial load is complete. */
  let isRead = false
  let isHearing = false
  let waiting: ((result: Result<void>) => void)[] = []
  let isMaking = false
  let isClosed = false
  let stop: (() => void) | undefined
  const untilMs = (): number => world.clock.monotonicMs() + PATIENCE_MS

  const tell = (result: Result<void>): void => {
    const told = waiting
    waiting = []
    for (const done of told) done(result)
  }

  const take = (stored: KeyValue): void => {
    const number = Number.parseInt(latin1(stored.key).slice(SHARD_RECORDS.length), 16)
    const record = decodeShard(stored.value)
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
      prefix: SHARD_RECORDS,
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
      onHearing: (hears) => void (isHearing = hears),
    })
  }

  const settle = (): void => {
    if (shards.size === SHARDS) tell(ok())
    else if (waiting.length > 0) make()
  }

  /** Creates the missing placement group records. If several servers race, the first wins. */
  const make = (): void => {
    if (isMaking || !isRead) return
    isMaking = true
    const ended = (result: Result<void>): void => {
      isMaking = false
      if (!result.ok) tell(result)
    }
    need('chunks', untilMs(), (allowed) => {
      if (!allowed.ok) return ended(allowed)
      const missing = Array.from({ length: SHARDS }, (_, shard) => shard).filter((shard) => !shards.has(shard))
      return makeSome(missing, Array.from(shards.values()), ended)
    })
  }

  const makeSome = (
    missing: readonly number[],
    known: readonly ShardRecord[],
    done: (result: Result<void>) => void,
  ): void => {
    const now = missing.slice(0, AT_ONCE)
    if (now.length === 0) return done(ok())
    const all = Array.from(known)
    for (let i = 0; i < now.length; i++) {
      const copies = placeNew(DEFAULT_COPIES, places(), all).map((server) => ({
        id: drawCopyId(world),
        server,
        state: 'stays' as const,
        reason: 'created' as const,
      }))
      if (copies.length === 0) return done(err(failure('no-leader', 'no server can take files now')))
      all.push({ copies })
    }
    const request = {
      compare: now.map((shard) => unchanged(shardKey(shard), 0)),
      success: now.map((shard, at) => putting(shardKey(shard), encodeShard(all[known.length + at] as ShardRecord))),
      failure: [],
    }
    return files.commit(request, { untilMs: untilMs() }, (made) => {
      if (!made.ok) return done(err(failure('no-leader', made.error.message)))
      return makeSome(missing.slice(AT_ONCE), all, done)
    })
  }

  const all = (): readonly Shard[] => Array.from(shards.values())

  const isOn = (server: MemberId): boolean => {
    if (isRead && isHearing) return all().some((shard) => hasCopyOn(shard, server))
    world.endOfTurn(look)
    return files.exists()
  }

  return {
    look,
    get: (shard) => shards.get(shard),
    all,
    isOn,
    mayBeOn: createEmptiness(world, files, isOn),
    whenMade(done) {
      if (shards.size === SHARDS) return done(ok())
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
