/** Assembles the CRDT replica of an available space. */
import type { Failure, Result } from '../../platform/base/index.ts'
import { err, failure, ok } from '../../platform/base/index.ts'
import type { Dot } from '../../protocol/wire/index.ts'
import { createAdoptions } from './adoption.ts'
import { createAnswers } from './answers.ts'
import { createArrivals } from './arrivals.ts'
import { createComparisons } from './comparison.ts'
import type { Operation } from './draft.ts'
import { createConfirmations } from './confirmations.ts'
import { createDevices } from './devices.ts'
import { createDistances } from './distance.ts'
import { arriving } from './ends.ts'
import { createExchange } from './exchange.ts'
import { createExpiry } from './expiry.ts'
import { createFreshness } from './freshness.ts'
import { growthOf } from './growth.ts'
import { cutLog } from './log-cuts.ts'
import { recoverCopy } from './recovery.ts'
import { createRoundTrips } from './round-trips.ts'
import type { CopyState } from './state.ts'
import { cellPrefixBytes, readCell, recordKey } from './state.ts'
import type { CausalCopy, CopyEnvironment, CopyOptions, ListAsk, Listed } from './types.ts'
import { whyInvalid } from './validation.ts'
import { createWatches } from './watches.ts'
import type { LocalWrite } from './writes.ts'
import { createWrites } from './writes.ts'

/** Recovers or creates the local replica and starts anti-entropy with its peers. */
export function openCopy(options: CopyOptions, environment: CopyEnvironment, done: (copy: CausalCopy) => void): void {
  recoverCopy(options, environment, (state) => {
    const start = (): void => done(copyOf(state))
    if (environment.beforeStart === undefined) start()
    else environment.beforeStart(start)
  })
}

function copyOf(state: CopyState): CausalCopy {
  const { options, environment } = state
  const { world, engine } = environment
  /** Number of accepted writes that are not yet durable. */
  let unwritten = 0
  let grownBytes = 0
  /** Not read from `state.vector`, which is behind while the log is replayed onto a merged state. */
  let ownWrites = 0

  const comparisons = createComparisons(options, environment)
  const roundTrips = createRoundTrips(environment)
  const answers = createAnswers(state, comparisons, roundTrips)
  const writes = createWrites(state, ({ draft, index, hasOwn }) => {
    grownBytes += growthOf(draft)
    ownWrites = draft.vector.get(state.run) ?? 0
    answers.stored(hasOwn)
    watches.stored(draft, index)
    expiry.stored(draft)
    freshness.stored()
    arrivals.stored()
  })
  const exchange = createExchange({
    state,
    writes,
    answers,
    comparisons,
    roundTrips,
    isAdopting: (from) => adoptions.isFrom(from),
  })
  const adoptions = createAdoptions({
    state,
    writes,
    onEnd(isAdopted) {
      exchange.compared(isAdopted)
      watches.replaced(isAdopted)
      expiry.replaced()
      freshness.stored()
      arrivals.stored()
    },
  })
  const freshness = createFreshness(state)
  const arrivals = createArrivals(state)
  const confirmations = createConfirmations(state)
  const expiry = createExpiry(state, writes, () => adoptions.isReplacing)
  const distances = createDistances(state, freshness)
  const watches = createWatches(state, () => adoptions.isReplacing)
  const settled = <T>(read: () => T, done: (result: Result<T>) => void): void =>
    adoptions.whenWhole(() => done(state.isClosed ? err(failure('stopping', 'this copy is closing')) : ok(read())))
  /** Queues a write. The replica cannot be deleted until the write is durable. */
  const add = (write: LocalWrite): void => {
    unwritten++
    const done = (result: Result<void>): void => {
      unwritten--
      write.done(result)
    }
    writes.add({ ...write, done })
  }
  const devices = createDevices(state, { add }, { freshness, arrivals, confirmations })

  const copy: CausalCopy = {
    get vector() {
      return state.vector
    },
    get grownBytes() {
      return grownBytes
    },
    write: (operations, done) => add(writeOf(state, operations, done)),
    devices,
    read: (cell, done) => settled(() => readCell(engine, options, cell), done),
    list: (ask, done) => settled(() => list(state, ask), done),
    watch: (spec, sink) =>
      state.isClosed ? err(failure('stopping', 'this copy is closing')) : watches.open(spec, sink),
    waitFor: arrivals.wait,
    within: freshness.within,
    confirm: confirmations.wait,
    measure: distances.measure,
    distances: distances.known,
    look: exchange.look,
    hasAllOf: exchange.hasAllOf,
    // Stay until local writes are durable and outgoing transfers complete, or a peer would wait forever for the rest.
    canGo: (staying) => unwritten === 0 && !comparisons.isBusy && exchange.isHeldBy(staying),
    askAgain: exchange.askAll,
    onMessage(from, received) {
      if (state.isClosed) return undefined
      const why = whyInvalid(received, { run: state.run, number: ownWrites })
      if (why !== undefined) return world.diagnostics.log('error', 'copy-not-understood', { from, message: why })
      const message = arriving(received, state.nowMs())
      switch (message.type) {
        case 'ask':
          distances.heard(from, message.vector)
          confirmations.heard(from, message.vector)
          return exchange.onAsk(from, message.vector)
        case 'changes':
          distances.sent(from, message.changes)
          return exchange.onChanges(from, message.changes)
        case 'cells':
          return adoptions.onCells(from, message)
        case 'what':
          return void environment.send(from, { type: 'have', number: message.number, vector: state.vector })
        case 'have':
          distances.heard(from, message.vector)
          confirmations.heard(from, message.vector)
          if (roundTrips.onHave(from, message.number)) return undefined
          return freshness.onHave(from, message.number, message.vector)
        case 'more':
          exchange.onMore(from)
          return comparisons.onMore(from, message.stream, message.taken)
        default:
          return message satisfies never
      }
    },
    onUp: exchange.onUp,
    onDown(peer) {
      roundTrips.onDown(peer)
      exchange.onDown(peer)
      adoptions.onDown(peer)
      freshness.onDown(peer)
      distances.onDown(peer)
      confirmations.onDown(peer)
    },
    onDrain(peer) {
      comparisons.onDrain(peer)
      answers.onDrain(peer)
      freshness.onDrain()
    },
    onLogFull: writes.onLogFull,
    onEnginePressure: writes.onEnginePressure,
    onEngineDurable() {
      if (adoptions.isReplacing || state.isClosed) return
      cutLog(state, Math.min(adoptions.neededFrom, comparisons.neededFrom), exchange.isKnownToAll)
    },
    close() {
      state.isClosed = true
      adoptions.close()
      comparisons.close()
      for (const timer of state.timers.values()) timer.cancel()
      writes.close()
      watches.close()
      freshness.close()
      arrivals.close()
      confirmations.close()
      expiry.close()
    },
  }
  exchange.look()
  return copy
}

/** Builds a queued write. Its changes are computed when it is dequeued, against the state at that time. */
function writeOf(
  state: CopyState,
  operations: readonly Operation[],
  done: (result: Result<Dot | undefined>) => void,
): LocalWrite {
  let name: Dot | undefined
  let refusal: Failure | undefined
  return {
    sizeBytes: operations.reduce((sum, one) => sum + 64 + one.cell.length + bytesOf(one), 0),
    make(draft) {
      const nowMs = state.nowMs()
      refusal = draft.refusal(state.run, operations, nowMs)
      if (refusal !== undefined) return []
      const changes = operations.flatMap((operation) => draft.write(state.run, operation, nowMs) ?? [])
      name = changes.at(-1)?.dot
      return changes
    },
    done(result) {
      if (!result.ok) done(result)
      else done(refusal === undefined ? ok(name) : err(refusal))
    },
  }
}

const bytesOf = (operation: Operation): number => (operation.type === 'put' ? operation.bytes.length : 0)

/** Estimated overhead per listed element, beyond its name, in server memory, on the wire and at the client. */
const ELEMENT_BYTES = 64

function list({ options, environment }: CopyState, { start, end, prefixBytes, maxBytes }: ListAsk): Listed {
  const skipped = cellPrefixBytes(options) + prefixBytes
  const cursor = environment.engine.scan(recordKey(options, 'cell', start), recordKey(options, 'cell', end), {
    keysOnly: true,
  })
  const names: Uint8Array[] = []
  let sizeBytes = 0
  let hasMore = false
  while (!hasMore && cursor.next()) {
    hasMore = sizeBytes >= maxBytes
    if (hasMore) break
    names.push(cursor.key.slice(skipped))
    sizeBytes += ELEMENT_BYTES + cursor.key.length - skipped
  }
  cursor.close()
  return { names, hasMore }
}
