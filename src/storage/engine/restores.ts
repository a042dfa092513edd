/**
 * Atomic replacement of key ranges. New data is staged in a slot (LMDB database) that holds nothing in that range
 * (`staging.ts`). One small commit then routes the range to that slot and sets the applied index; a crash before it
 * keeps the old state. `cleaner.ts` deletes the old data afterwards.
 */
import type { Failure, GroupId, LogIndex } from '../../platform/base/index.ts'
import { compareBytes, err, failure, invariant, ok } from '../../platform/base/index.ts'
import type { Store, World } from '../../platform/world/index.ts'
import { type Cleaner, createCleaner } from './cleaner.ts'
import type { Committer } from './committer.ts'
import { eraseRange } from './erase-range.ts'
import { putIndex } from './metadata.ts'
import { createRouteChanges, type RouteChanges } from './route-changes.ts'
import { reroute, type Routes } from './routes.ts'
import { abandon, beginStaging, flushChunk, whenWritable, stage, type Staging } from './staging.ts'
import type { EngineRestore } from './types.ts'

const NO_ROOM = failure('disk-full', 'the disk has no room for a second copy of the replica')
const NO_ROOM_YET = failure('too-many-requests', 'the disk has no room beside other snapshots that it is staging')

export type RestoreHooks = {
  readonly hasRoom: (pendingBytes: number, totalBytes: number) => boolean
  /** Calls back once all write batches applied so far are durable. */
  readonly flush: (then: () => void) => void
  /** Called before a restore or erase changes what a key range holds. */
  readonly beforeSwap?: () => void
  /**
   * Called once a restore or erase of a Raft group has taken effect. `index` is its new applied index, undefined if
   * erased.
   */
  readonly swapped: (group: GroupId, index: LogIndex | undefined) => void
}

export interface Restores {
  readonly routes: Routes
  open(group: GroupId, start: Uint8Array, end: Uint8Array): EngineRestore
  erase(group: GroupId, start: Uint8Array, end: Uint8Array, done: () => void): void
  /** Whether a restore of this group is being swapped in, or the group is being erased. */
  isSwapping(group: GroupId): boolean
  isSwappingAny(): boolean
  /** Whether data is being staged, replaced or erased, or awaits the cleaner. */
  hasTransientData(): boolean
  close(): void
}

type State = {
  readonly world: World
  readonly store: Store
  readonly committer: Committer
  readonly changes: RouteChanges
  readonly cleaner: Cleaner
  readonly hooks: RestoreHooks
  readonly swapping: Set<GroupId>
  /** Groups to erase once their restore completes. */
  readonly pendingErases: Map<GroupId, () => void>
}

export function createRestores(
  world: World,
  store: Store,
  committer: Committer,
  first: Routes,
  hooks: RestoreHooks,
): Restores {
  const changes = createRouteChanges(committer, first)
  const cleaner = createCleaner(store, committer, changes)
  const state: State = {
    world,
    store,
    committer,
    changes,
    cleaner,
    hooks,
    swapping: new Set(),
    pendingErases: new Map(),
  }
  return {
    get routes() {
      return changes.routes
    },
    open: (group, start, end) => open(state, group, start, end),
    erase: (group, start, end, done) => erase(state, group, { start, end }, done),
    isSwapping: (group) => state.swapping.has(group),
    isSwappingAny: () => state.swapping.size > 0,
    hasTransientData: () => state.swapping.size + changes.staged.size + changes.routes.garbage.length > 0,
    close: () => cleaner.close(),
  }
}

function open(state: State, group: GroupId, start: Uint8Array, end: Uint8Array): EngineRestore {
  invariant(compareBytes(start, end) < 0, 'restore-interval')
  const { world, store, changes, cleaner } = state
  const staging = beginStaging(store, state.committer, changes, { start, end })
  let isOpen = true
  return {
    refusal: staging.refusal,
    add(key, value) {
      invariant(isOpen, 'restore-open')
      return stage(store, staging, key, value)
    },
    onDrain: (callback) => whenWritable(world, staging, callback),
    checkRoom: () => checkRoom(state, staging),
    commit(index, done) {
      invariant(isOpen, 'restore-open')
      isOpen = false
      const { refusal } = staging
      if (refusal !== undefined) return world.endOfTurn(() => done(err(refusal)))
      return swap(state, group, staging, index, () => done(ok()))
    },
    abort() {
      if (isOpen) abandon(changes, staging, () => cleaner.clean())
      isOpen = false
    },
  }
}

function checkRoom({ hooks, changes }: State, staging: Staging): Failure | undefined {
  if (hooks.hasRoom(staging.pendingBytes, staging.totalBytes)) return undefined
  const isAlone = [...changes.routes.garbage, ...changes.staged].every((part) => part === staging.part)
  return isAlone ? NO_ROOM : NO_ROOM_YET
}

/** Atomically makes a restore's staged data the live data of its key range. */
function swap(state: State, group: GroupId, staging: Staging, index: LogIndex, done: () => void): void {
  const { changes, cleaner, hooks, swapping, pendingErases } = state
  const { part } = staging
  if (part === undefined) return
  invariant(!swapping.has(group), 'one-swap-at-a-time', () => `group ${group}`)
  swapping.add(group)
  hooks.beforeSwap?.()
  flushChunk(staging)
  hooks.flush(() =>
    changes.push({
      make(before) {
        const garbage = before.garbage.filter((other) => other !== part)
        return reroute({ ...before, garbage }, part.start, part.end, part.slot)
      },
      write: (transaction) => putIndex(transaction, group, index),
      done() {
        swapping.delete(group)
        changes.staged.delete(part)
        hooks.swapped(group, index)
        done()
        const eraseNow = pendingErases.get(group)
        pendingErases.delete(group)
        eraseNow?.()
        cleaner.clean()
      },
    }),
  )
}

function erase(state: State, group: GroupId, interval: Staging['interval'], done: () => void): void {
  const { store, committer, changes, cleaner, hooks, swapping, pendingErases } = state
  if (swapping.has(group)) return void pendingErases.set(group, () => erase(state, group, interval, done))
  swapping.add(group)
  hooks.beforeSwap?.()
  return hooks.flush(() =>
    eraseRange({ store, committer, changes }, group, interval, () => {
      swapping.delete(group)
      hooks.swapped(group, undefined)
      done()
      cleaner.clean()
    }),
  )
}
