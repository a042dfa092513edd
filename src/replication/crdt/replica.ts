/** Assembles the CRDT replica of an available space. */
import { err, failure, ok, type Failure, type MemberId, type Result } from '../../platform/base/index.ts'
import type { CrdtMessage, Dot } from '../../protocol/wire/index.ts'
import { createFullSyncReceiver, type FullSyncReceiver } from './full-sync-receiver.ts'
import { createSyncResponder } from './anti-entropy-responder.ts'
import { createReadYourWrites } from './read-your-writes.ts'
import { createFullSyncSender, type FullSyncSender } from './full-sync-sender.ts'
import type { Operation } from './draft.ts'
import { createWriteAcks, type WriteAcks } from './write-acks.ts'
import { createOfflineClients } from './offline-clients.ts'
import { createLagTracker, type LagTracker } from './replication-lag.ts'
import { toLocalExpiryTimes } from './ttl.ts'
import { createAntiEntropy, type AntiEntropy } from './anti-entropy.ts'
import { createExpiry } from './expiry.ts'
import { createExternalPeers, isExternal, type ExternalPeers } from './external-peers.ts'
import { createFreshness, type Freshness } from './bounded-staleness.ts'
import { growthOf } from './size-estimate.ts'
import { compactLog, releaseLog } from './log-compaction.ts'
import { recoverReplica } from './recovery.ts'
import { createRoundTrips, type RoundTrips } from './round-trips.ts'
import { entryPrefixBytes, readEntry, recordKey, type CrdtState } from './state.ts'
import type { CrdtReplica, CrdtEnvironment, CrdtReplicaOptions, ListRequest, ListResult } from './types.ts'
import { whyInvalid } from './validation.ts'
import { createWatches } from './watches.ts'
import { createWrites, type LocalWrite } from './writes.ts'

/** Recovers or creates the local replica and starts anti-entropy with its peers. */
export function openCrdtReplica(
  options: CrdtReplicaOptions,
  environment: CrdtEnvironment,
  done: (replica: CrdtReplica) => void,
): void {
  let external: ExternalPeers | undefined
  const send: CrdtEnvironment['send'] = (to, message) =>
    isExternal(to) ? (external?.send(to, message) ?? 'down') : environment.send(to, message)
  recoverReplica(options, { ...environment, send }, (state) => {
    const start = (): void => done(assembleReplica(state, (peers) => (external = peers)))
    if (environment.beforeStart === undefined) start()
    else environment.beforeStart(start)
  })
}

function assembleReplica(state: CrdtState, routeTo: (external: ExternalPeers) => void): CrdtReplica {
  const { options, environment } = state
  const { world, engine } = environment
  /** Number of accepted writes that are not yet durable. */
  let unwritten = 0
  let grownBytes = 0
  /**
   * Sequence number of this replica's last own write. `state.vector` lags while the log is replayed after a full-state
   * merge.
   */
  let ownWrites = 0

  const fullSyncSender = createFullSyncSender(options, environment)
  const roundTrips = createRoundTrips(environment)
  const responder = createSyncResponder(state, fullSyncSender, roundTrips)
  const writes = createWrites(state, ({ draft, index, hasOwn }) => {
    grownBytes += growthOf(draft)
    ownWrites = draft.vector.get(state.run) ?? 0
    responder.onStored(hasOwn)
    watches.onStored(draft, index)
    expiry.onStored(draft)
    freshness.onStored()
    readYourWrites.onStored()
  })
  const antiEntropy = createAntiEntropy({
    state,
    writes,
    responder,
    fullSyncSender,
    roundTrips,
    isMerging: (from) => fullSyncReceiver.isFrom(from),
  })
  const fullSyncReceiver = createFullSyncReceiver({
    state,
    writes,
    onEnd(isMerged) {
      antiEntropy.onFullSyncEnd(isMerged)
      watches.onStateReplaced(isMerged)
      expiry.onStateReplaced()
      freshness.onStored()
      readYourWrites.onStored()
      external.onFullSyncEnd(isMerged)
    },
  })
  const freshness = createFreshness(state)
  const readYourWrites = createReadYourWrites(state)
  const writeAcks = createWriteAcks(state)
  const expiry = createExpiry(state, writes, () => fullSyncReceiver.isReplacing)
  const lag = createLagTracker(state, freshness)
  const watches = createWatches(state, () => fullSyncReceiver.isReplacing)
  const readWhenReady = readsWhenWhole(state, fullSyncReceiver)
  /** Queues a write. The replica cannot be deleted until the write is durable. */
  const add = (write: LocalWrite): void => {
    unwritten++
    const done = (result: Result<void>): void => {
      unwritten--
      write.done(result)
    }
    writes.add({ ...write, done })
  }
  const waits = { freshness, arrivals: readYourWrites, confirmations: writeAcks }
  const devices = createOfflineClients(state, { add }, waits)
  const transfers = { responder, sender: fullSyncSender, receiver: fullSyncReceiver }
  const external = createExternalPeers({ state, writes: { add }, ...transfers, ownWrites: () => ownWrites })
  routeTo(external)
  const handlers = { state, antiEntropy, fullSyncSender, fullSyncReceiver, roundTrips, freshness, lag, writeAcks }

  const replica: CrdtReplica = {
    get vector() {
      return state.vector
    },
    get grownBytes() {
      return grownBytes
    },
    write: (operations, done) => add(writeOf(state, operations, done)),
    devices,
    read: (entryKey, done) => readWhenReady(() => readEntry(engine, options, entryKey), done),
    list: (request, done) => readWhenReady(() => list(state, request), done),
    watch: (spec, sink) =>
      state.isClosed ? err(failure('stopping', 'cannot watch: this replica is closing')) : watches.open(spec, sink),
    attach: external.attach,
    waitFor: readYourWrites.wait,
    within: freshness.within,
    confirm: writeAcks.wait,
    measure: lag.measure,
    lastKnownLags: lag.lastKnown,
    updatePeers: antiEntropy.updatePeers,
    hasAllOf: antiEntropy.hasAllOf,
    // Keep the replica until local writes are durable and outgoing full-state transfers complete, or a peer would wait
    // forever.
    canBeDeleted: (staying) => unwritten === 0 && !fullSyncSender.isBusy && antiEntropy.isHeldBy(staying),
    requestFromAll: antiEntropy.requestFromAll,
    onMessage(from, received) {
      if (state.isClosed) return undefined
      const why = whyInvalid(received, { run: state.run, number: ownWrites })
      if (why !== undefined) return world.diagnostics.log('error', 'copy-not-understood', { from, message: why })
      return dispatch(handlers, from, toLocalExpiryTimes(received, state.nowMs()))
    },
    onUp: antiEntropy.onUp,
    onDown(peer) {
      roundTrips.onDown(peer)
      antiEntropy.onDown(peer)
      fullSyncReceiver.onDown(peer)
      freshness.onDown(peer)
      lag.onDown(peer)
      writeAcks.onDown(peer)
    },
    onDrain(peer) {
      fullSyncSender.onDrain(peer)
      responder.onDrain(peer)
      freshness.onDrain()
    },
    onLogFull: writes.onLogFull,
    onEnginePressure: writes.onEnginePressure,
    releaseLog: () => releaseLog(state),
    onEngineDurable() {
      if (fullSyncReceiver.isReplacing || state.isClosed) return
      if (external.needsLog) return
      compactLog(state, Math.min(fullSyncReceiver.neededFrom, fullSyncSender.neededFrom), antiEntropy.isKnownToAll)
    },
    close() {
      state.isClosed = true
      fullSyncReceiver.close()
      fullSyncSender.close()
      external.close()
      for (const timer of state.timers.values()) timer.cancel()
      writes.close()
      watches.close()
      freshness.close()
      readYourWrites.close()
      writeAcks.close()
      expiry.close()
    },
  }
  antiEntropy.updatePeers()
  return replica
}

type MessageHandlers = {
  readonly state: CrdtState
  readonly antiEntropy: AntiEntropy
  readonly fullSyncSender: FullSyncSender
  readonly fullSyncReceiver: FullSyncReceiver
  readonly roundTrips: RoundTrips
  readonly freshness: Freshness
  readonly lag: LagTracker
  readonly writeAcks: WriteAcks
}

function dispatch(handlers: MessageHandlers, from: MemberId, message: CrdtMessage): void {
  const { state, antiEntropy, fullSyncSender, fullSyncReceiver, roundTrips, freshness, lag, writeAcks } = handlers
  switch (message.type) {
    case 'ask':
      lag.onPeerVector(from, message.vector)
      writeAcks.onPeerVector(from, message.vector)
      return antiEntropy.onSyncRequest(from, message.vector)
    case 'changes':
      // The sender may be a new replica that the local catalogue does not list yet, so ask again.
      if (state.environment.acceptsDataFrom?.(from) === false) return antiEntropy.requestLater()
      lag.onChanges(from, message.changes)
      return antiEntropy.onChanges(from, message.changes)
    case 'cells':
      return fullSyncReceiver.onCells(from, message)
    case 'what':
      return void state.environment.send(from, { type: 'have', number: message.number, vector: state.vector })
    case 'have':
      lag.onPeerVector(from, message.vector)
      writeAcks.onPeerVector(from, message.vector)
      if (roundTrips.onHave(from, message.number)) return undefined
      return freshness.onHave(from, message.number, message.vector)
    case 'more':
      antiEntropy.onMore(from)
      return fullSyncSender.onMore(from, message.stream, message.taken)
    default:
      return message satisfies never
  }
}

/** Defers reads while the result of a full-state merge is installed. */
function readsWhenWhole(state: CrdtState, { whenWhole }: Pick<FullSyncReceiver, 'whenWhole'>) {
  return <T>(read: () => T, done: (result: Result<T>) => void): void =>
    whenWhole(() =>
      done(state.isClosed ? err(failure('stopping', 'cannot read: this replica is closing')) : ok(read())),
    )
}

/** Builds a queued write. Its changes are computed when it is dequeued, against the state at that time. */
function writeOf(
  state: CrdtState,
  operations: readonly Operation[],
  done: (result: Result<Dot | undefined>) => void,
): LocalWrite {
  let lastDot: Dot | undefined
  let refusal: Failure | undefined
  return {
    sizeBytes: operations.reduce((sum, operation) => sum + 64 + operation.cell.length + bytesOf(operation), 0),
    make(draft) {
      const nowMs = state.nowMs()
      refusal = draft.refusal(state.run, operations, nowMs)
      if (refusal !== undefined) return []
      const changes = operations.flatMap((operation) => draft.write(state.run, operation, nowMs) ?? [])
      lastDot = changes.at(-1)?.dot
      return changes
    },
    done(result) {
      if (!result.ok) done(result)
      else done(refusal === undefined ? ok(lastDot) : err(refusal))
    },
  }
}

const bytesOf = (operation: Operation): number => (operation.type === 'put' ? operation.bytes.length : 0)

/** Estimated overhead per listed element, beyond its name, in server memory, on the wire and at the client. */
const ELEMENT_BYTES = 64

function list({ options, environment }: CrdtState, { start, end, prefixBytes, maxBytes }: ListRequest): ListResult {
  const skipped = entryPrefixBytes(options) + prefixBytes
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
