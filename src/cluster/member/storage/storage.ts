/**
 * Opens the WAL and the storage engine, shared by all groups, and broadcasts their disk events to listeners such as
 * replicas.
 */
import { ok, type Result } from '../../../platform/base/index.ts'
import { openEngine, type Engine } from '../../../storage/engine/index.ts'
import { openLog, type WriteAheadLog } from '../../../storage/wal/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { LIMITS } from '../limits.ts'
import type { ServerOptions } from '../types.ts'
import type { Tasks } from '../../../platform/tasks/index.ts'

export type StorageListener = {
  /** The WAL's disk became full, or has space again. */
  onLogFull(isFull: boolean): void
  /** The engine started or stopped applying backpressure. */
  onEnginePressure(isUnderPressure: boolean): void
  /** The engine has checkpointed, so the WAL may be truncated. */
  onEngineDurable(): void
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
  /** Whether the WAL's disk is full. */
  isFull(): boolean
  /** Closes WAL and engine without a checkpoint. */
  abandon(done: () => void): void
  /** Checkpoints, then closes WAL and engine. */
  close(done: () => void): void
}

export function openStorage(
  world: World,
  options: Pick<ServerOptions, 'dataDirectory' | 'tuning'>,
  engineKind: 'lmdb' | 'memory',
  done: (result: Result<Storage>) => void,
): void {
  const { dataDirectory, tuning } = options
  const listeners = new Set<StorageListener>()
  let isLogFull = false
  let record: Tasks['record'] = () => undefined
  const engineOptions = {
    directory: `${dataDirectory}/engine`,
    checkpointBytes: tuning?.checkpointBytes ?? LIMITS.checkpointBytes,
    checkpointDelayMs: tuning?.checkpointDelayMs ?? LIMITS.checkpointDelayMs,
    maxOverlayBytes: tuning?.maxOverlayBytes ?? LIMITS.maxOverlayBytes,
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
  openEngine(engineKind, world, engineOptions, (engine) => {
    if (!engine.ok) return done(engine)
    openLog(world, logOptions, (log) => {
      if (log.ok) return done(ok(storageOf(log.value, engine.value, events)))
      engine.value.close(() => done(log))
    })
  })
}

type StorageEvents = Pick<Storage, 'listen' | 'isFull' | 'reportTo'>

function storageOf(log: WriteAheadLog, engine: Engine, events: StorageEvents): Storage {
  const abandon = (done: () => void): void => log.close(() => engine.close(done))
  return {
    log,
    engine,
    ...events,
    abandon,
    sizes() {
      const { diskBytes, inUseBytes, overlayBytes } = engine.stats()
      return { sizeBytes: diskBytes + overlayBytes, inUseBytes: inUseBytes + overlayBytes }
    },
    close: (done) => engine.checkpoint(() => abandon(done)),
  }
}
