/**
 * The sending side of a link: copies the replica's log into a spool of bundles, and keeps each until the other site
 * acknowledges it. So a blackout costs the servers nothing.
 *
 * A bundle is open (a delta that still takes changes), then due, then sent. A report of the other site either
 * acknowledges it, which deletes it, or shows that it was lost, which makes it due again.
 *
 * Invariant: starting from `acked`, the spool's bundles satisfy each other's `base` and lead to `exported`. Resending
 * therefore suffices while the other site covers `acked`. If it does not, it has lost data, and the spool starts over
 * from what it has.
 */
import type { Writable } from '../../platform/base/index.ts'
import type { Change, CrdtMessage, Ledger, Payload, BundleReport, VersionVector } from '../../protocol/wire/index.ts'
import { encodeChanges, encodeCrdtMessage } from '../../protocol/wire/index.ts'
import { covers, newestOf, union } from '../../replication/crdt/index.ts'
import { createMutex, drawId, nameOf, tuningOf, vectorOf, type AgentContext } from './context.ts'
import { tickOf } from './file-names.ts'
import {
  completeSnapshots,
  headerOf,
  openBundleStore,
  readLedger,
  writeLedger,
  type Header,
  type BundleStore,
} from './records.ts'
import { connectReplica, type ReplicaStream } from './replica-stream.ts'

const SAVE_EVERY_MS = 1_000
/** A read of the log that is overdue by this much counts as hanging. */
const STALL_MS = 10_000
/** How the ledger stores that a bundle is due. */
const NO_FILE = ''

/** `file` is the bundle's latest name at the carrier. */
type Delivery = { readonly type: 'due' } | { readonly type: 'sent'; readonly file: string }

const DUE: Delivery = { type: 'due' }

/** An unacknowledged bundle. */
export type Spooled = Header & { readonly madeMs: number; delivery: Delivery }

/** The delta that still takes changes. It is saved under its final name, and after a restart counts as closed. */
type OpenDelta = Pick<Header, 'id'> & {
  readonly madeMs: number
  base: VersionVector
  end: VersionVector
  readonly changes: Change[]
  sizeBytes: number
  isSaved: boolean
}

type Spool = {
  readonly context: AgentContext
  readonly bundleStore: BundleStore
  /** The link's durable state: the ticks, which number each site's files, and both sites' last reported vectors. */
  readonly ledger: Writable<Omit<Ledger, 'bundles'>>
  readonly incarnation: bigint
  readonly saveLedger: () => Promise<void>
  lastBundleNumber: number
  /** The closed bundles, oldest first. */
  bundles: readonly Spooled[]
  open: OpenDelta | undefined
  /** When the open delta was last saved. */
  savedMs: number
  /** The version vector that the other site will have once all bundles have arrived. */
  exported: VersionVector
  snapshotCount: number
  /** When the oldest of the bundles that the spool has dropped was made. Their replacement is as overdue as they were. */
  droppedMs: number | undefined
}

export interface Outbox {
  readonly ledger: Spool['ledger']
  /** The closed bundles, oldest first. */
  bundles(): readonly Spooled[]
  /** When the oldest unacknowledged change was spooled, in Unix milliseconds. */
  oldestMs(): number | undefined
  /** When the replica's log was last read to its end, if reading it fails or hangs. Later changes are not spooled. */
  unreadSinceMs(): number | undefined
  /** The number of snapshots that this agent has exported. */
  snapshots(): number
  /** Spools every write that the replica has now. */
  catchUp(): Promise<void>
  /** Closes the open delta, so that it can be sent. */
  flush(): Promise<void>
  /** Handles a report of the other site, unless a later one has arrived. */
  onReport(report: BundleReport): Promise<void>
  /** Reads a bundle. Undefined if it has been replaced, or is damaged and will be exported again. */
  read(bundle: Spooled): Promise<Payload | undefined>
  /** Empties the spool, to export everything again. */
  startOver(): Promise<void>
  saveLedger(): Promise<void>
  close(): void
}

export async function openOutbox(context: AgentContext): Promise<Outbox> {
  const spool = await loadSpool(context)
  // A stream of its own: while a long import blocked this one, the log would overflow and force a snapshot.
  const replica = connectReplica(context)
  // A response fits only the vector of its request, so a report waits for the export in progress.
  const exclusive = createMutex()
  let readMs = wallMsOf(context)
  let isFailing = false
  const catchUp = async (): Promise<void> => {
    try {
      await replica.use((stream, vector) => exportUpTo(spool, stream, vector))
    } catch (error) {
      isFailing = true
      throw error
    }
    isFailing = false
    readMs = wallMsOf(context)
  }
  return {
    ledger: spool.ledger,
    bundles: () => spool.bundles,
    oldestMs: () => (spool.bundles[0] ?? spool.open)?.madeMs ?? spool.droppedMs,
    snapshots: () => spool.snapshotCount,
    unreadSinceMs() {
      const isStalled = wallMsOf(context) - readMs > tuningOf(context).pollMs + STALL_MS
      return isFailing || isStalled ? readMs : undefined
    },
    catchUp: () => exclusive(catchUp),
    flush: () => exclusive(() => closeDelta(spool)),
    onReport: (report) => exclusive(() => onReport(spool, report)),
    async read(bundle) {
      const payload = await spool.bundleStore.read(bundle)
      if (payload !== undefined) return payload
      await exclusive(async () => {
        if (!spool.bundles.includes(bundle)) return
        context.log('a bundle in the spool is damaged: exporting again')
        await restartFrom(spool, spool.ledger.acked)
      })
      return undefined
    },
    startOver: () => exclusive(() => restartFrom(spool, vectorOf(context.marker))),
    saveLedger: spool.saveLedger,
    close: () => replica.close(),
  }
}

/** Recovers the spool, and drops what a crash or damage has left without its predecessors. */
async function loadSpool(context: AgentContext): Promise<Spool> {
  const marker = vectorOf(context.marker)
  const initial: Ledger = { tick: 0, seen: 0, acked: marker, reported: marker, heardMs: 0, bundles: [] }
  const { bundles: savedEntries, ...ledger } = (await readLedger(context)) ?? initial
  const bundleStore = openBundleStore(context, 'out')
  const headers = await bundleStore.load()
  const { usable, exported } = findUsableBundles(headers, ledger.acked)
  await bundleStore.delete(headers.filter((header) => !usable.has(header)))

  const entries = new Map(savedEntries.map((entry) => [nameOf(entry.id), entry]))
  const nowMs = wallMsOf(context)
  const toSpooled = (header: Header): Spooled => {
    const { madeMs, file } = entries.get(nameOf(header.id)) ?? { madeMs: nowMs, file: NO_FILE }
    return { ...header, madeMs, delivery: file === NO_FILE ? DUE : { type: 'sent', file } }
  }
  const exclusive = createMutex()
  const spool: Spool = {
    context,
    bundleStore,
    ledger,
    incarnation: drawId(context.world),
    saveLedger: () => exclusive(() => writeLedger(context, { ...ledger, bundles: spool.bundles.map(toLedgerEntry) })),
    lastBundleNumber: headers.at(-1)?.id.number ?? 0,
    bundles: headers.filter((header) => usable.has(header)).map(toSpooled),
    open: undefined,
    savedMs: Number.NEGATIVE_INFINITY,
    exported,
    snapshotCount: 0,
    droppedMs: undefined,
  }
  return spool
}

/** The bundles that a site at `acked` can import, and the version vector that it has afterwards. */
function findUsableBundles(
  headers: readonly Header[],
  acked: VersionVector,
): { readonly usable: ReadonlySet<Header>; readonly exported: VersionVector } {
  // A complete snapshot has no predecessors.
  const usable = new Set(completeSnapshots(headers).flat())
  let exported = acked
  for (const { end } of usable) {
    if (!covers(exported, end)) exported = union(exported, end)
  }
  for (const header of headers) {
    if (header.type !== 'delta' || !covers(exported, header.base)) continue
    usable.add(header)
    exported = union(exported, header.end)
  }
  return { usable, exported }
}

function toLedgerEntry({ id, madeMs, delivery }: Spooled): Ledger['bundles'][number] {
  return { id, madeMs, file: delivery.type === 'sent' ? delivery.file : NO_FILE }
}

const wallMsOf = ({ world }: AgentContext): number => Math.max(0, Math.floor(world.clock.wallMs()))

async function exportUpTo(spool: Spool, stream: ReplicaStream, vector: VersionVector): Promise<void> {
  while (!covers(spool.exported, vector)) {
    stream.send({ type: 'ask', vector: spool.exported })
    const response = await stream.next('changes', 'cells')
    if (response.type === 'changes') await append(spool, response.changes)
    else await exportSnapshot(spool, stream, response)
  }
  spool.droppedMs = undefined
  if (spool.context.world.clock.monotonicMs() - spool.savedMs >= SAVE_EVERY_MS) await saveDelta(spool)
}

/** Appends a whole response, which consists of whole log entries, so that requests stay atomic at the other site. */
async function append(spool: Spool, changes: readonly Change[]): Promise<void> {
  const sizeBytes = encodeChanges(changes).length
  if ((spool.open?.sizeBytes ?? 0) + sizeBytes > tuningOf(spool.context).deltaBytes) await closeDelta(spool)
  const open: OpenDelta = (spool.open ??= {
    id: { incarnation: spool.incarnation, number: ++spool.lastBundleNumber },
    madeMs: spool.droppedMs ?? wallMsOf(spool.context),
    base: spool.exported,
    end: new Map(),
    changes: [],
    sizeBytes: 0,
    isSaved: false,
  })
  // The response omits what the other site has reported since this delta was opened, and may depend on it.
  open.base = union(open.base, spool.ledger.acked)
  open.end = union(open.end, newestOf(changes))
  for (const change of changes) open.changes.push(change)
  open.sizeBytes += sizeBytes
  open.isSaved = false
  spool.exported = union(spool.exported, open.end)
}

async function saveDelta(spool: Spool): Promise<void> {
  const { open } = spool
  if (open === undefined || open.isSaved) return
  const { id, base, end, changes } = open
  await spool.bundleStore.write({
    type: 'delta',
    id,
    base,
    end,
    message: encodeCrdtMessage({ type: 'changes', changes }),
  })
  open.isSaved = true
  spool.savedMs = spool.context.world.clock.monotonicMs()
}

async function closeDelta(spool: Spool): Promise<void> {
  if (spool.open === undefined) return
  await saveDelta(spool)
  const { id, base, end, sizeBytes, madeMs } = spool.open
  spool.bundles = [...spool.bundles, { type: 'delta', id, base, end, sizeBytes, madeMs, delivery: DUE }]
  spool.open = undefined
}

/** Spools the replica's full state, which it sends if its log no longer reaches back to `exported`. */
async function exportSnapshot(
  spool: Spool,
  stream: ReplicaStream,
  first: Extract<CrdtMessage, { type: 'cells' }>,
): Promise<void> {
  await closeDelta(spool)
  const end = first.vector
  const madeMs = spool.bundles[0]?.madeMs ?? spool.droppedMs ?? wallMsOf(spool.context)
  const pieces: Spooled[] = []
  try {
    for (let message = first; ; message = await stream.next('cells')) {
      const { sequence, isLast } = message
      const id = { incarnation: spool.incarnation, number: ++spool.lastBundleNumber }
      const piece = { type: 'piece', id, end, sequence, isLast, message: encodeCrdtMessage(message) } as const
      pieces.push({ ...headerOf(piece), madeMs, delivery: DUE })
      await spool.bundleStore.write(piece)
      if (isLast) break
      stream.send({ type: 'more', stream: message.stream, taken: sequence + 1 })
    }
  } catch (error) {
    await spool.bundleStore.delete(pieces)
    throw error
  }
  const replaced = removeCovered(spool, end)
  spool.bundles = [...spool.bundles, ...pieces]
  spool.exported = union(spool.exported, end)
  spool.snapshotCount++
  spool.context.log('the log does not reach back to what the other site has: sending a snapshot')
  await spool.bundleStore.delete(replaced)
}

function removeCovered(spool: Spool, vector: VersionVector): readonly Spooled[] {
  const covered = new Set(spool.bundles.filter(({ end }) => covers(vector, end)))
  spool.bundles = spool.bundles.filter((bundle) => !covered.has(bundle))
  return Array.from(covered)
}

async function onReport(spool: Spool, report: BundleReport): Promise<void> {
  const { ledger, context } = spool
  const { tick, seen, have } = report
  // If this agent has lost its directory, the other site ignores its reports until they pass the old ticks.
  ledger.tick = Math.max(ledger.tick, seen)
  const isOutdated = tick <= ledger.seen
  if (isOutdated) return
  ledger.seen = tick
  ledger.heardMs = wallMsOf(context)
  if (!covers(have, ledger.acked)) {
    context.log('the other site has lost writes: sending them again')
    return restartFrom(spool, have)
  }
  ledger.acked = have
  // Without this, what arrives from the other site would be echoed back to it.
  spool.exported = union(spool.exported, have)
  const acknowledged = removeCovered(spool, have)
  for (const bundle of spool.bundles) {
    if (isLost(bundle, report)) bundle.delivery = DUE
  }
  // The remaining bundles depend on the deleted ones, until the ledger says that the other site has those.
  await spool.saveLedger()
  return spool.bundleStore.delete(acknowledged)
}

/** An unacknowledged bundle is lost if the other site has read a later file, and does not have it in its inbox. */
function isLost({ id, delivery }: Spooled, { seen, held }: BundleReport): boolean {
  if (delivery.type === 'due') return false
  const isOvertaken = tickOf(delivery.file) < seen
  if (!isOvertaken) return false
  const isInInbox = held.some(
    (range) => range.incarnation === id.incarnation && range.number <= id.number && id.number <= range.last,
  )
  return !isInInbox
}

async function restartFrom(spool: Spool, vector: VersionVector): Promise<void> {
  const dropped = [...spool.bundles, ...(spool.open === undefined ? [] : [spool.open])]
  spool.droppedMs ??= dropped[0]?.madeMs
  spool.bundles = []
  spool.open = undefined
  spool.ledger.acked = vector
  spool.exported = vector
  await spool.saveLedger()
  await spool.bundleStore.delete(dropped)
}
