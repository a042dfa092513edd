/** Replays a CRDT replica's log into the engine, at startup and after a full-state merge. */
import { EMPTY, invariant, logIndex, type LogIndex, type Result } from '../../platform/base/index.ts'
import type { LogEntry } from '../../storage/wal/index.ts'
import { decodeChanges } from '../../protocol/wire/index.ts'
import { createDraft } from './draft.ts'
import { toRemainingTtls, readTime } from './ttl.ts'
import { readEntry, readFloor, readVector, type CrdtState, type LogPosition } from './state.ts'
import { store, TERM } from './writes.ts'
import type { CrdtEnvironment, CrdtReplicaOptions } from './types.ts'

const READ_BYTES = 1_048_576

/**
 * Recovers a replica at startup, even after partial data loss: the engine always holds a consistent earlier state, and
 * each start draws a new actor id, so anti-entropy can supply the rest.
 */
export function recoverReplica(
  options: CrdtReplicaOptions,
  environment: CrdtEnvironment,
  done: (recovered: CrdtState) => void,
): void {
  const { log, engine, recovered, world } = environment
  const { group } = options
  const applied = engine.appliedIndex(group)
  const offsetMs = readTime(engine, options) - world.clock.monotonicMs()
  const nowMs = (): number => world.clock.monotonicMs() + offsetMs
  const send: CrdtEnvironment['send'] = (to, message) => environment.send(to, toRemainingTtls(message, nowMs()))
  const isLogContiguous = recovered !== undefined && recovered.base.index <= applied && applied <= recovered.lastIndex
  const begin = (floor: LogPosition, lastIndex: LogIndex): void => {
    const state: CrdtState = {
      options,
      environment: { ...environment, send },
      nowMs,
      run: drawActorId(world.random.bytes(8)),
      vector: readVector(engine, options),
      lastIndex,
      floor,
      marks: [],
      writtenBytes: 0,
      compactedBytes: 0,
      timers: new Map(),
      isClosed: false,
    }
    const { vector } = state
    if (applied > floor.index)
      state.marks.push({ index: applied, vector, writtenBytes: 0, atMs: world.clock.monotonicMs() })
    replay(state, () => done(state))
  }
  if (isLogContiguous) return begin(readFloor(engine, options), recovered.lastIndex)
  if (recovered !== undefined || applied > 0)
    world.diagnostics.log('warn', 'copy-behind', { group, applied, logEnds: recovered?.lastIndex })
  // The log does not continue from the engine's state, so reset it to the applied index.
  const base = { index: applied, term: TERM, config: EMPTY }
  return log.append([{ group, base }], () => begin({ index: applied, vector: readVector(engine, options) }, applied))
}

function drawActorId(random: Uint8Array): bigint {
  return new DataView(random.buffer, random.byteOffset).getBigUint64(0)
}

export function replay(state: CrdtState, done: () => void): void {
  const { options, environment } = state
  const from = logIndex(environment.engine.appliedIndex(options.group) + 1)
  if (from > state.lastIndex) return done()
  const apply = (entries: Result<readonly LogEntry[]>): void => {
    if (state.isClosed) return
    invariant(entries.ok, 'log-follows-state', () => (entries.ok ? '' : entries.error.message))
    for (const { index, data } of entries.value) {
      const changes = decodeChanges(data)
      invariant(changes.ok, 'changes-decode', () => (changes.ok ? '' : changes.error.message))
      const draft = createDraft((entryKey) => readEntry(environment.engine, options, entryKey), state.vector)
      for (const change of changes.value) invariant(draft.take(change) !== 'gap', 'log-without-gaps')
      store(state, draft, index, data.length)
    }
    replay(state, done)
  }
  return environment.log.read(options.group, from, state.lastIndex, READ_BYTES, apply)
}
