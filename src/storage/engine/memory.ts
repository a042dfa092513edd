/**
 * An engine that keeps everything in memory. A checkpoint writes all pairs to one file, atomically. After a crash the
 * engine is back at its last checkpoint, in the simulator as on a real machine.
 */
import type { GroupId, LogIndex, Result } from '../../platform/base/index.ts'
import { Histogram, invariant, logIndex, ok } from '../../platform/base/index.ts'
import { MAX_STORE_KEY_BYTES, replaceWithin, type Timer, type World } from '../../platform/world/index.ts'
import { directWriter } from './deferred-writes.ts'
import { prepareDirectory } from './directory.ts'
import { COMMIT_BOUNDS } from './committer.ts'
import { type Content, parse, serialise } from './memory-file.ts'
import { OrderedMap } from './ordered-map.ts'
import type { Engine, EngineCursor, EngineOptions, EngineReader, EngineSnapshot, EngineWriter } from './types.ts'
import { SnapshotLimits } from './snapshot-limits.ts'

const FILE = 'memory.checkpoint'
/** The checkpoint is read into one array, and this is the longest that Node.js 20 has. */
const MAX_FILE_BYTES = 4 * 1024 * 1024 * 1024

type Memory = {
  readonly world: World
  readonly options: EngineOptions
  readonly content: Content
  /** The size beyond which a checkpoint is neither read nor written. */
  readonly limitBytes: number
  /** Each Raft group's applied index in the last checkpoint. */
  durable: ReadonlyMap<GroupId, LogIndex>
  diskBytes: number
  /** Bytes applied since the last checkpoint started, and bytes that it is writing. */
  freshBytes: number
  frozenBytes: number
  underPressure: boolean

  checkpoints: number
  readonly commitSeconds: Histogram
  timer: Timer | undefined
  isRunning: boolean
  hasFailed: boolean
  isClosed: boolean
  /** Callbacks waiting for the next checkpoint. */
  waiting: ((result: Result<void>) => void)[]
  /**
   * Committed restores. They become visible only once checkpointed, so that no reader sees state that a crash could
   * undo.
   */
  unswapped: Swap[]
  readonly snapshots: SnapshotLimits
}

/** A restore or erase waiting for a checkpoint: it replaces all key-value pairs in a key range. */
type Swap = {
  readonly group: GroupId
  /** The Raft group's new applied index; undefined if the group is erased. */
  readonly index: LogIndex | undefined
  readonly start: Uint8Array
  readonly end: Uint8Array
  readonly pairs: OrderedMap<Uint8Array>
  readonly done: (result: Result<void>) => void
}

/**
 * Opens the engine, and reads its last checkpoint if there is one. Failures: engine-damaged, data-newer, and errors of
 * the disk.
 */
export function openMemoryEngine(
  world: World,
  options: EngineOptions,
  done: (result: Result<Engine>) => void,
  limitBytes: number = MAX_FILE_BYTES,
): void {
  prepareDirectory(world.disk, options.directory, (prepared) => {
    if (!prepared.ok) return done(prepared)
    world.disk.readWhole(`${options.directory}/${FILE}`, limitBytes, (read) => {
      if (!read.ok && read.error.code !== 'not-found') return done(read)
      const content: Result<Content> = read.ok
        ? parse(world, read.value, `${options.directory}/${FILE}`)
        : ok({ map: new OrderedMap(), applied: new Map() })
      done(content.ok ? ok(engineOver(memoryWith(world, options, content.value, limitBytes))) : content)
    })
  })
}

function memoryWith(world: World, options: EngineOptions, content: Content, limitBytes: number): Memory {
  return {
    world,
    options,
    content,
    limitBytes,
    durable: new Map(content.applied),
    diskBytes: 0,
    freshBytes: 0,
    frozenBytes: 0,
    underPressure: false,
    checkpoints: 0,
    commitSeconds: new Histogram(COMMIT_BOUNDS),
    timer: undefined,
    isRunning: false,
    hasFailed: false,
    isClosed: false,
    waiting: [],
    unswapped: [],
    snapshots: new SnapshotLimits(),
  }
}

function engineOver(memory: Memory): Engine {
  const { world, content, commitSeconds } = memory
  const { map, applied } = content
  const reader = readerOver(map)
  return {
    maxKeyBytes: MAX_STORE_KEY_BYTES,
    get: (key) => reader.get(key),
    scan: (start, end, scanOptions) => reader.scan(start, end, scanOptions),
    applyBatch(group, index, write) {
      let bytes = 0
      const put: EngineWriter['put'] = (key, value) => {
        invariant(key.length > 0 && key.length <= MAX_STORE_KEY_BYTES, 'engine-key-size', () => `${key.length} bytes`)
        map.set(key, value)
        bytes += key.length + value.length
      }
      const remove: EngineWriter['remove'] = (key) => {
        map.delete(key)
        bytes += key.length
      }
      write(directWriter(put, remove))
      const to = typeof index === 'function' ? index() : index
      invariant(to >= (applied.get(group) ?? 0), 'applied-never-back', () => `group ${group}: ${to}`)
      applied.set(group, to)
      memory.freshBytes += bytes
      scheduleCheckpoint(memory)
      updatePressure(memory)
    },
    appliedIndex: (group) => applied.get(group) ?? logIndex(0),
    durableIndex: (group) => memory.durable.get(group) ?? logIndex(0),
    get underPressure() {
      return memory.underPressure
    },
    isDiskFull: () => memory.hasFailed,
    checkpoint: (done) => checkpoint(memory, done),
    openSnapshot: (max) => openSnapshot(memory, max),
    openRestore(group, start, end) {
      let staged = new OrderedMap<Uint8Array>()
      return {
        refusal: undefined,
        add(key, value) {
          staged.set(key, value)
          return true
        },
        onDrain: (callback) => world.endOfTurn(callback),
        checkRoom: () => undefined,
        commit(index, done) {
          memory.unswapped.push({ group, index, start, end, pairs: staged, done })
          staged = new OrderedMap()
          checkpoint(memory)
        },
        abort() {
          staged = new OrderedMap()
        },
      }
    },
    erase(group, start, end, done) {
      memory.unswapped.push({ group, index: undefined, start, end, pairs: new OrderedMap(), done: () => done() })
      checkpoint(memory)
    },
    // A checkpoint rewrites only live data, so it also defragments.
    defragment: (done) => checkpoint(memory, done),
    sizeBytes: () => memory.diskBytes + memory.freshBytes + memory.frozenBytes,
    dirtyBytes: () => memory.freshBytes + memory.frozenBytes,
    stats() {
      const { diskBytes, freshBytes, frozenBytes, checkpoints } = memory
      return { diskBytes, inUseBytes: diskBytes, overlayBytes: freshBytes + frozenBytes, checkpoints, commitSeconds }
    },
    close(done) {
      const finish = (): void => {
        memory.isClosed = true
        memory.timer?.cancel()
        done(ok())
      }
      // `close` waits for the running checkpoint, and for one that was requested before.
      if (memory.isRunning) memory.waiting.push(finish)
      else finish()
    },
  }
}

function openSnapshot(memory: Memory, max: number | 'session' | undefined): Result<EngineSnapshot> {
  const admitted = memory.snapshots.admit(max)
  if (!admitted.ok) return admitted
  const frozen = memory.content.map.snapshot()
  const indexes = new Map(memory.content.applied)
  return ok({
    reader: readerOver(frozen),
    appliedIndex: (group) => indexes.get(group) ?? logIndex(0),
    close: admitted.value,
  })
}

/** Schedules a checkpoint after `checkpointDelayMs`, however small the changes. */
function scheduleCheckpoint(memory: Memory): void {
  const { world, options, timer, isRunning, isClosed } = memory
  if (timer !== undefined || isRunning || isClosed) return
  memory.timer = world.clock.setTimer(options.checkpointDelayMs, () => checkpoint(memory))
}

/** Updates backpressure, and starts a checkpoint once enough has changed. */
function updatePressure(memory: Memory): void {
  const { options } = memory
  const underPressure = memory.freshBytes + memory.frozenBytes > options.maxOverlayBytes
  if (underPressure !== memory.underPressure) {
    memory.underPressure = underPressure
    options.onPressure(underPressure)
  }
  // A checkpoint rewrites all pairs, so the threshold grows with the store. After a failure only the timer starts one,
  // to avoid a busy loop on a full disk.
  if (!memory.hasFailed && memory.freshBytes > Math.max(options.checkpointBytes, memory.diskBytes / 4))
    checkpoint(memory)
}

function checkpoint(memory: Memory, done?: (result: Result<void>) => void): void {
  if (done !== undefined) memory.waiting.push(done)
  if (memory.isRunning || memory.isClosed) return
  const { world, options, content, waiting, unswapped: swaps } = memory
  memory.isRunning = true
  memory.timer?.cancel()
  memory.timer = undefined
  memory.waiting = []
  memory.unswapped = []
  memory.frozenBytes = memory.freshBytes
  memory.freshBytes = 0
  const image: Content = { map: content.map.snapshot(), applied: new Map(content.applied) }
  for (const swap of swaps) swapInto(image, swap)
  const beganMs = world.clock.monotonicMs()
  serialise(world, image, (parts) => {
    replaceWithin(world.disk, `${options.directory}/${FILE}`, parts, memory.limitBytes, (result) => {
      memory.isRunning = false
      memory.hasFailed = !result.ok
      options.onCheckpoint?.(result)
      if (result.ok) {
        for (const swap of swaps) swapInto(content, swap)
        memory.durable = image.applied
        for (const swap of swaps) swap.done(result)
        memory.diskBytes = parts.reduce((sum, part) => sum + part.length, 0)
        memory.checkpoints++
        memory.commitSeconds.observe((world.clock.monotonicMs() - beganMs) / 1000)
      } else {
        memory.unswapped = [...swaps, ...memory.unswapped]
        memory.freshBytes += memory.frozenBytes
        const { code, message } = result.error
        world.diagnostics.log('error', 'checkpoint-failed', { code, message })
      }
      memory.frozenBytes = 0
      for (const callback of waiting) callback(result)
      if (result.ok) options.onDurable()
      if (!memory.isClosed) proceed(memory)
    })
  })
}

/** Starts or schedules the next checkpoint after one completes. */
function proceed(memory: Memory): void {
  updatePressure(memory)
  const { waiting, unswapped, hasFailed, freshBytes } = memory
  if (waiting.length > 0 || (unswapped.length > 0 && !hasFailed)) checkpoint(memory)
  else if (freshBytes > 0 || unswapped.length > 0) scheduleCheckpoint(memory)
}

function swapInto({ map, applied }: Content, { group, index, start, end, pairs }: Swap): void {
  map.replace(start, end, pairs)
  if (index === undefined) applied.delete(group)
  else applied.set(group, index)
}

function readerOver(map: OrderedMap<Uint8Array>): EngineReader {
  return {
    get: (key) => map.get(key),
    scan: (start, end, scanOptions) => new MemoryCursor(map.cursor(start, end, scanOptions?.reverse === true)),
  }
}

/**
 * A cursor over the in-memory engine. A class, because creating an object literal with getters takes several times as
 * long.
 */
class MemoryCursor implements EngineCursor {
  readonly #cursor: ReturnType<OrderedMap<Uint8Array>['cursor']>
  #isOpen = true

  constructor(cursor: ReturnType<OrderedMap<Uint8Array>['cursor']>) {
    this.#cursor = cursor
  }

  next(): boolean {
    return this.#isOpen && this.#cursor.next()
  }

  seek(key: Uint8Array): boolean {
    return this.#isOpen && this.#cursor.seek(key)
  }

  get key(): Uint8Array {
    return this.#cursor.key
  }

  get value(): Uint8Array {
    return this.#cursor.value
  }

  close(): void {
    this.#isOpen = false
  }
}
