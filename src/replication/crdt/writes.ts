/**
 * A CRDT replica's write path: changes go to the WAL and, once durable, to the engine. Waiting changes share the next
 * log entry (group commit). One entry is in flight at a time, because what a change overwrites depends on the preceding
 * changes.
 */
import { err, failure, logIndex, ok, term, type LogIndex, type Result } from '../../platform/base/index.ts'
import type { EngineWriter } from '../../storage/engine/index.ts'
import type { Change, DottedValue } from '../../protocol/wire/index.ts'
import { encodeChanges, encodeDottedValues, encodeVector } from '../../protocol/wire/index.ts'
import { createDraft, type Draft } from './draft.ts'
import { updateExpiryIndex, isExpiryIndexComplete, writeTime } from './ttl.ts'
import { createStalls } from './write-stalls.ts'
import { readEntry, recordKey, type CrdtState } from './state.ts'

/** A CRDT replica's log has no elections, so all entries have the same term. */
export const TERM: ReturnType<typeof term> = term(1)
/** Target size of a batched log entry. */
const ENTRY_BYTES = 1_048_576
const MAX_WAITING_BYTES = 33_554_432
const MAX_WAITING = 16_384

/** Limit on log positions whose version vector is kept in memory. Beyond it, every second one is dropped. */
const MAX_MARKS = 512

export type LocalWrite = {
  readonly sizeBytes: number
  /** Applies the write to the in-memory overlay (`draft`) and returns the changes to append to the log. */
  readonly make: (draft: Draft) => readonly Change[]
  readonly done: (result: Result<void>) => void
}

export interface Writes {
  /**
   * Queues a write. Failures: too-many-requests, disk-full, stopping; outcome-unknown if the replica closes mid-write.
   */
  add(localWrite: LocalWrite): void
  /** Stops starting writes, and calls back once none is in flight or the replica has closed. */
  pause(onIdle: () => void): void
  resume(): void
  onLogFull(isFull: boolean): void
  onEnginePressure(isUnderPressure: boolean): void
  close(): void
}

export type Stored = {
  readonly draft: Draft
  readonly index: LogIndex
  /** Whether some of the changes originated on this replica. */
  readonly hasOwn: boolean
}

/** Calls `stored` after each log entry is durable and applied. */
export function createWrites(state: CrdtState, onStored: (entry: Stored) => void): Writes {
  const { options, environment } = state
  const { world, log, engine } = environment
  let waiting: LocalWrite[] = []
  let waitingBytes = 0
  let writing: readonly LocalWrite[] = []
  let isBusy = false
  let isScheduled = false
  let isPaused = false
  let isLogFull = false
  let whenIdle: (() => void) | undefined
  const stalls = createStalls(world.clock, (sinceMs) => environment.onStall?.(sinceMs))

  const schedule = (): void => {
    if (waiting.length > 0) stalls.onWaiting()
    if (isScheduled) return
    isScheduled = true
    world.endOfTurn(() => {
      isScheduled = false
      write()
    })
  }

  const takeBatch = (): readonly LocalWrite[] => {
    let sizeBytes = 0
    let count = 0
    while (count < waiting.length && sizeBytes < ENTRY_BYTES) sizeBytes += waiting[count++]?.sizeBytes ?? 0
    waitingBytes -= sizeBytes
    const batch = waiting.slice(0, count)
    waiting = waiting.slice(count)
    return batch
  }

  const write = (): void => {
    if (isBusy || isPaused || state.isClosed || engine.underPressure || waiting.length === 0) return
    writing = takeBatch()
    const draft = createDraft((cell) => readEntry(engine, options, cell), state.vector)
    const changes = writing.flatMap((localWrite) => localWrite.make(draft))
    if (changes.length === 0) return finish()
    isBusy = true
    const index = logIndex(state.lastIndex + 1)
    state.lastIndex = index
    const data = encodeChanges(changes)
    const entry = { index, term: TERM, type: 'normal', data } as const
    return log.append([{ group: options.group, entries: [entry] }], () => {
      isBusy = false
      if (state.isClosed) return
      store(state, draft, index, data.length)
      finish()
      onStored({ draft, index, hasOwn: changes.some(({ dot }) => dot.run === state.run) })
    })
  }

  const finish = (): void => {
    const batch = writing
    writing = []
    if (!isLogFull) stalls.onProgress()
    for (const { done } of batch) done(ok())
    if (waiting.length > 0) schedule()
    if (!isBusy) notifyIdle()
  }

  const notifyIdle = (): void => {
    const onIdle = whenIdle
    whenIdle = undefined
    onIdle?.()
  }

  const refusal = (sizeBytes: number): Result<never> | undefined => {
    if (state.isClosed) return err(failure('stopping', 'cannot write: this replica is closing'))
    if (isLogFull) return err(failure('disk-full', 'cannot write: the disk of this server is full'))
    if (waiting.length < MAX_WAITING && waitingBytes + sizeBytes <= MAX_WAITING_BYTES) return undefined
    return err(
      failure(
        'too-many-requests',
        `cannot accept the write: ${waiting.length} writes already wait for the disk of this server`,
      ),
    )
  }

  return {
    add(localWrite) {
      const refused = refusal(localWrite.sizeBytes)
      if (refused !== undefined) return localWrite.done(refused)
      waiting.push(localWrite)
      waitingBytes += localWrite.sizeBytes
      return schedule()
    },
    pause(onIdle) {
      isPaused = true
      if (isBusy) whenIdle = onIdle
      else onIdle()
    },
    resume() {
      isPaused = false
      schedule()
    },
    onLogFull(isFull) {
      isLogFull = isFull
      if (isFull) stalls.onWaiting()
      else if (!isBusy && waiting.length === 0) stalls.onProgress()
    },
    onEnginePressure: (isUnderPressure) => (isUnderPressure ? undefined : schedule()),
    close() {
      const [inFlight, unsent] = [writing, waiting]
      writing = []
      waiting = []
      stalls.close()
      for (const { done } of inFlight)
        done(
          err(
            failure(
              'outcome-unknown',
              'this replica closed while the write was on its way to disk, so it may or may not have taken effect',
            ),
          ),
        )
      for (const { done } of unsent) done(err(failure('stopping', 'cannot write: this replica is closing')))
      notifyIdle()
    },
  }
}

/**
 * Writes modified CRDT entries and the version vector to the engine, once their changes are durable in the log at
 * `index`.
 */
export function store(state: CrdtState, draft: Draft, index: LogIndex, sizeBytes: number): void {
  const { options, environment } = state
  environment.engine.applyBatch(options.group, index, (writer) => {
    let hasTtls = false
    for (const cell of draft.cells.values()) {
      putEntry(writer, recordKey(options, 'cell', cell.key), cell.held)
      hasTtls = updateExpiryIndex(state, writer, cell) || hasTtls
    }
    if (hasTtls) writeTime(state, writer, isExpiryIndexComplete(state))
    writer.put(recordKey(options, 'vector'), encodeVector(draft.vector))
  })
  state.vector = draft.vector
  state.writtenBytes += sizeBytes
  const { marks, vector, writtenBytes } = state
  marks.push({ index, vector, writtenBytes, atMs: environment.world.clock.monotonicMs() })
  if (marks.length > MAX_MARKS) state.marks = marks.filter((_, position) => position % 2 === 1)
}

function putEntry(writer: EngineWriter, key: Uint8Array, values: readonly DottedValue[]): void {
  if (values.length === 0) writer.remove(key)
  else writer.put(key, encodeDottedValues(values))
}
