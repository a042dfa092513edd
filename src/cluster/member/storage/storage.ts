/**
 * Opens the log and the storage engine, which all groups of a server share, and tells any number of listeners about
 * their disks. Each group's replica is one listener.
 */
import type { Result } from '../../../platform/base/index.ts'
import { ok } from '../../../platform/base/index.ts'
import type { Engine } from '../../../storage/engine/index.ts'
import { openEngine } from '../../../storage/engine/index.ts'
import type { WriteAheadLog } from '../../../storage/wal/index.ts'
import { openLog } from '../../../storage/wal/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { LIMITS } from '../limits.ts'
import type { ServerOptions } from '../types.ts'

export type StorageListener = {
  /** The log's disk has become full, or has space again. */
  onLogFull(isFull: boolean): void
  /** The engine has to wait for its disk and takes no more writes, or takes them again. */
  onEnginePressure(isUnderPressure: boolean): void
  /** The engine has more on disk than before, so the log may be cut. */
  onEngineDurable(): void
}

export interface Storage {
  readonly log: WriteAheadLog
  readonly engine: Engine
  /**
   * Adds a listener, and returns a function that removes it. If the disk is full already, the listener is told at once.
   */
  listen(listener: StorageListener): () => void
  /** Returns the size of the database on disk, and how much of it is in use, together with what waits to be written. */
  sizes(): { readonly sizeBytes: number; readonly inUseBytes: number }
  /** Returns whether the log's disk is full, so that this server stores nothing. */
  isFull(): boolean
  /** Closes both at once, without waiting for anything to become durable. */
  abandon(done: () => void): void
  /** Makes everything durable and closes both. */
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
  const engineOptions = {
    directory: `${dataDirectory}/engine`,
    checkpointBytes: tuning?.checkpointBytes ?? LIMITS.checkpointBytes,
    checkpointDelayMs: tuning?.checkpointDelayMs ?? LIMITS.checkpointDelayMs,
    maxOverlayBytes: tuning?.maxOverlayBytes ?? LIMITS.maxOverlayBytes,
    onPressure(under: boolean) {
      if (listeners.size > 0) world.diagnostics.log(under ? 'warn' : 'info', 'engine-pressure', { under })
      for (const listener of listeners) listener.onEnginePressure(under)
    },
    onDurable() {
      for (const listener of listeners) listener.onEngineDurable()
    },
  }
  const logOptions = {
    directory: `${dataDirectory}/log`,
    segmentBytes: tuning?.segmentBytes ?? LIMITS.segmentBytes,
    markerDelayMs: LIMITS.markerDelayMs,
    fullRetryMs: LIMITS.fullRetryMs,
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
  openEngine(engineKind, world, engineOptions, (engine) => {
    if (!engine.ok) return done(engine)
    openLog(world, logOptions, (log) => {
      if (log.ok) return done(ok(storageOf(log.value, engine.value, listen, () => isLogFull)))
      engine.value.close(() => done(log))
    })
  })
}

function storageOf(log: WriteAheadLog, engine: Engine, listen: Storage['listen'], isFull: Storage['isFull']): Storage {
  const abandon = (done: () => void): void => log.close(() => engine.close(done))
  return {
    log,
    engine,
    listen,
    isFull,
    abandon,
    sizes() {
      const { diskBytes, inUseBytes, overlayBytes } = engine.stats()
      return { sizeBytes: diskBytes + overlayBytes, inUseBytes: inUseBytes + overlayBytes }
    },
    close: (done) => engine.checkpoint(() => abandon(done)),
  }
}
