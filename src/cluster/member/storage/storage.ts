/**
 * Opens the WAL and the storage engine, shared by all groups, and broadcasts their disk events to listeners such as
 * replicas.
 */
import { ok, type Done, type Result } from '../../../platform/base/index.ts'
import { openEngine, type Engine } from '../../../storage/engine/index.ts'
import { openLog, type WriteAheadLog } from '../../../storage/wal/index.ts'
import type { DiskSpace, World } from '../../../platform/world/index.ts'
import { LIMITS } from '../limits.ts'
import { memoryBudgetOf } from '../memory-budget.ts'
import { dirtyBudgetBytes, hasRoomToStage, walBudgetBytes, type DiskUsage } from './disk-budget.ts'
import type { ArchiveHooks } from './archive-hooks.ts'
import { createDiskMeter } from './disk-meter.ts'
import { ReserveFile } from './reserve-file.ts'
import type { ServerOptions } from '../types.ts'
import type { Tasks } from '../../../platform/tasks/index.ts'

/** Counting the free pages asks every tree of the database, and changes nothing on a disk with this much room. */
const AMPLE_FREE_BYTES = 2 ** 31

export type StorageListener = {
  /** The WAL's disk became full, or has space again. */
  onLogFull(isFull: boolean): void
  /** The engine started or stopped applying backpressure. */
  onEnginePressure(isUnderPressure: boolean): void
  /** The engine has checkpointed, so the WAL may be truncated. */
  onEngineDurable(): void
  /** A snapshot or a full-state merge has found no room on the disk. */
  onStagingRefused?(): void
  /** The WAL is about to be purged, so no applied entry should be retained. */
  releaseLog?(): void
}

export interface Storage {
  readonly log: WriteAheadLog
  readonly engine: Engine
  /** Adds a listener and returns an unsubscribe function. A disk that is already full is reported at once. */
  listen(listener: StorageListener): () => void
  /** Sets the receiver of the outcomes of the WAL's and the engine's background work. */
  reportTo(record: Tasks['record']): void
  /** The database's total and in-use size, including unflushed writes. */
  sizes(): { readonly sizeBytes: number; readonly inUseBytes: number }
  /** Undefined if the disk's size is unknown or unlimited. */
  diskUsage(): DiskUsage | undefined
  readonly reserve: ReserveFile
  /** Lets the groups compact their logs now, if the WAL exceeds its budget. */
  trimLog(): void
  /** Removes the applied entries from the WAL's files. Failures: stopping, and those of the disk. */
  purgeLog(done: Done<void>): void
  /** Whether the WAL's disk is full. */
  isFull(): boolean
  /** Closes WAL and engine without a checkpoint. */
  abandon(done: () => void): void
  /** Checkpoints, then closes WAL and engine. */
  close(done: () => void): void
}

export function openStorage(
  world: World,
  options: Pick<ServerOptions, 'dataDirectory' | 'tuning' | 'memoryBytes' | 'archiveHooks'>,
  engineKind: 'lmdb' | 'memory',
  done: (result: Result<Storage>) => void,
): void {
  const { dataDirectory, tuning, archiveHooks } = options
  const listeners = new Set<StorageListener>()
  let isLogFull = false
  const memory = memoryBudgetOf(options, world)
  let opened: Storage | undefined
  const diskSpace = createDiskMeter(world, dataDirectory, () => (opened === undefined ? 0 : fileBytesOf(opened)))
  let record: Tasks['record'] = () => undefined
  const engineOptions = {
    directory: `${dataDirectory}/engine`,
    checkpointBytes: tuning?.checkpointBytes ?? memory.checkpointBytes,
    checkpointDelayMs: tuning?.checkpointDelayMs ?? LIMITS.checkpointDelayMs,
    maxOverlayBytes: tuning?.maxOverlayBytes ?? memory.maxOverlayBytes,
    dirtyBudgetBytes: () => dirtyBudgetBytes(opened?.diskUsage()),
    hasRoomToStage(pendingBytes: number, totalBytes: number) {
      const hasRoom = hasRoomToStage(opened?.diskUsage(), pendingBytes, totalBytes)
      if (!hasRoom) for (const listener of listeners) listener.onStagingRefused?.()
      return hasRoom
    },
    onPressure(isUnderPressure: boolean) {
      if (listeners.size > 0)
        world.diagnostics.log(isUnderPressure ? 'warn' : 'info', 'engine-pressure', { under: isUnderPressure })
      for (const listener of listeners) listener.onEnginePressure(isUnderPressure)
    },
    onCheckpoint: (result: Result<void>) => record('checkpoint', result),
    onDurable() {
      for (const listener of listeners) listener.onEngineDurable()
    },
  }
  const logOptions = {
    directory: `${dataDirectory}/log`,
    segmentBytes: tuning?.segmentBytes ?? LIMITS.segmentBytes,
    budgetBytes: (sizeBytes: number) => walBudgetBytes((opened && diskSpace())?.freeBytes ?? Infinity, sizeBytes),
    markerDelayMs: LIMITS.markerDelayMs,
    fullRetryMs: LIMITS.fullRetryMs,
    onReclaim: (work: string, result: Result<unknown>) => record(work, result),
    onFull(isFull: boolean) {
      world.diagnostics.log(isFull ? 'error' : 'info', isFull ? 'disk-full' : 'disk-has-space')
      isLogFull = isFull
      for (const listener of listeners) listener.onLogFull(isFull)
    },
  }
  const listen = (listener: StorageListener): (() => void) => {
    listeners.add(listener)
    if (isLogFull) listener.onLogFull(true)
    return () => listeners.delete(listener)
  }
  const events: StorageEvents = { listen, isFull: () => isLogFull, reportTo: (receiver) => void (record = receiver) }
  const openEngineAfterHooks = (onEngine: Done<Engine>): void => {
    const open = (): void => openEngine(engineKind, world, engineOptions, onEngine)
    if (archiveHooks === undefined) open()
    else archiveHooks.beforeOpen((ready) => (ready.ok ? open() : done(ready)))
  }
  openEngineAfterHooks((engine) => {
    if (!engine.ok) return done(engine)
    openLog(world, logOptions, (log) => {
      if (!log.ok) return engine.value.close(() => done(log))
      const reserve = new ReserveFile(world, dataDirectory)
      const files = { log: archiveHooks?.tapLog(log.value) ?? log.value, engine: engine.value, reserve }
      opened = storageOf(files, events, listeners, diskSpace)
      done(ok(archiveHooks === undefined ? opened : closingAfter(archiveHooks, opened)))
    })
  })
}

const closingAfter = ({ beforeClose }: ArchiveHooks, storage: Storage): Storage => ({
  ...storage,
  close: (done) => beforeClose(() => storage.close(done)),
})

type StorageEvents = Pick<Storage, 'listen' | 'isFull' | 'reportTo'>

type Files = Pick<Storage, 'log' | 'engine' | 'reserve'>

const fileBytesOf = ({ log, engine, reserve }: Files): number =>
  log.sizeBytes() + engine.sizeBytes() - engine.dirtyBytes() + reserve.sizeBytes

function usageOf({ engine, reserve }: Files, { freeBytes, sizeBytes }: DiskSpace): DiskUsage {
  const stats = freeBytes > AMPLE_FREE_BYTES + engine.sizeBytes() ? undefined : engine.stats()
  const reusableBytes = stats === undefined ? 0 : Math.max(0, stats.diskBytes - stats.inUseBytes)
  const pages = { inUseBytes: stats?.inUseBytes ?? 0, reusableBytes, arePagesPinned: stats?.arePagesPinned === true }
  return { freeBytes, sizeBytes, ...pages, dirtyBytes: engine.dirtyBytes(), reservedBytes: reserve.sizeBytes }
}

function storageOf(
  files: Files,
  events: StorageEvents,
  listeners: ReadonlySet<StorageListener>,
  diskSpace: () => DiskSpace | undefined,
): Storage {
  const { log, engine, reserve } = files
  const compactLogs = (): void => {
    for (const listener of listeners) listener.onEngineDurable()
  }
  let isClosed = false
  const abandon = (done: () => void): void => {
    isClosed = true
    log.close(() => engine.close(() => reserve.whenIdle(done)))
  }
  return {
    ...files,
    ...events,
    abandon,
    diskUsage() {
      // The last checkpoint still asks, and LMDB crashes the process if it is asked for its size while it closes.
      const space = isClosed ? undefined : diskSpace()
      return space && usageOf(files, space)
    },
    trimLog() {
      if (log.sizeBytes() > log.budgetBytes()) compactLogs()
    },
    purgeLog(done) {
      for (const listener of listeners) listener.releaseLog?.()
      engine.checkpoint((result) => {
        if (!result.ok) return done(result)
        compactLogs()
        return log.purge(done)
      })
    },
    sizes() {
      const { diskBytes, inUseBytes, overlayBytes } = engine.stats()
      return { sizeBytes: diskBytes + overlayBytes, inUseBytes: inUseBytes + overlayBytes }
    },
    close: (done) => engine.checkpoint(() => abandon(done)),
  }
}
