/**
 * The sending side of a link: copies the replica's log into a spool of bundles, and keeps each until the other site
 * acknowledges it. So a blackout costs the servers nothing.
 *
 * Invariant: starting from `acked`, the spool's bundles satisfy each other's `base` and lead to the cursor, the version
 * vector that the other site will have once all have arrived. Resending therefore suffices while that site covers
 * `acked`. If it does not, it has lost data, and the spool starts over from what it has.
 */
import type { Writable } from '../../platform/base/index.ts'
import type { Change, CrdtMessage, Ledger, Payload, BundleReport, VersionVector } from '../../protocol/wire/index.ts'
import { encodeChanges, encodeCrdtMessage } from '../../protocol/wire/index.ts'
import { covers, newestOf, union } from '../../replication/crdt/index.ts'
import { createMutex, drawId, nameOf, tuningOf, vectorOf, type AgentContext } from './context.ts'
import { tickOf } from './file-names.ts'
import { completeSnapshots, headerOf, openShelf, readLedger, writeLedger, type Header, type Shelf } from './records.ts'
import { connectReplica, type ReplicaStream } from './replica-stream.ts'

const SAVE_EVERY_MS = 1_000

/** An unacknowledged bundle. `file` is its latest name at the carrier, and empty if it is due. */
export type Spooled = Header & { readonly madeMs: number; file: string }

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
  readonly shelf: Shelf
  readonly ledger: Writable<Omit<Ledger, 'bundles'>>
  readonly incarnation: bigint
  readonly save: () => Promise<void>
  lastNumber: number
  bundles: readonly Spooled[]
  open: OpenDelta | undefined
  savedMs: number
  cursor: VersionVector
  snapshots: number
}

export interface Outbox {
  readonly ledger: Spool['ledger']
  /** The closed bundles, oldest first. */
  bundles(): readonly Spooled[]
  /** When the oldest unacknowledged change was spooled, in Unix milliseconds. */
  oldestMs(): number | undefined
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
  // An answer fits only the cursor that was asked with, so a report waits for the export in progress.
  const exclusive = createMutex()
  return {
    ledger: spool.ledger,
    bundles: () => spool.bundles,
    oldestMs: () => (spool.bundles[0] ?? spool.open)?.madeMs,
    snapshots: () => spool.snapshots,
    catchUp: () => exclusive(() => replica.use((stream, vector) => exportUpTo(spool, stream, vector))),
    flush: () => exclusive(() => closeDelta(spool)),
    onReport: (report) => exclusive(() => onReport(spool, report)),
    async read(bundle) {
      const payload = await spool.shelf.read(bundle)
      if (payload !== undefined) return payload
      await exclusive(async () => {
        if (!spool.bundles.includes(bundle)) return
        context.log('a bundle in the spool is damaged: exporting again')
        await restartFrom(spool, spool.ledger.acked)
      })
      return undefined
    },
    startOver: () => exclusive(() => restartFrom(spool, vectorOf(context.marker))),
    saveLedger: spool.save,
    close: () => replica.close(),
  }
}

/** Recovers the spool, and drops what a crash or damage has left without its predecessors. */
async function loadSpool(context: AgentContext): Promise<Spool> {
  const marker = vectorOf(context.marker)
  const fresh: Ledger = { tick: 0, seen: 0, acked: marker, reported: marker, heardMs: 0, bundles: [] }
  const { bundles: noted, ...ledger } = (await readLedger(context)) ?? fresh
  const shelf = openShelf(context, 'out')
  const headers = await shelf.load()
  const kept = new Set(completeSnapshots(headers).flat())
  let cursor = Array.from(kept).reduce((all, { end }) => (covers(all, end) ? all : union(all, end)), ledger.acked)
  for (const header of headers) {
    if (header.type !== 'delta' || !covers(cursor, header.base)) continue
    kept.add(header)
    cursor = union(cursor, header.end)
  }
  await shelf.delete(headers.filter((header) => !kept.has(header)))
  const notes = new Map(noted.map((note) => [nameOf(note.id), note]))
  const unsent = { madeMs: wallMsOf(context), file: '' }
  const withNote = (header: Header): Spooled => ({ ...header, ...(notes.get(nameOf(header.id)) ?? unsent) })
  const inOrder = createMutex()
  const spool: Spool = {
    context,
    shelf,
    ledger,
    incarnation: drawId(context.world),
    save: () => inOrder(() => writeLedger(context, { ...ledger, bundles: spool.bundles })),
    lastNumber: headers.at(-1)?.id.number ?? 0,
    bundles: headers.filter((header) => kept.has(header)).map(withNote),
    open: undefined,
    savedMs: Number.NEGATIVE_INFINITY,
    cursor,
    snapshots: 0,
  }
  return spool
}

const wallMsOf = ({ world }: AgentContext): number => Math.max(0, Math.floor(world.clock.wallMs()))

async function exportUpTo(spool: Spool, stream: ReplicaStream, vector: VersionVector): Promise<void> {
  while (!covers(spool.cursor, vector)) {
    stream.send({ type: 'ask', vector: spool.cursor })
    const answer = await stream.next('changes', 'cells')
    if (answer.type === 'changes') await append(spool, answer.changes)
    else await exportSnapshot(spool, stream, answer)
  }
  if (spool.context.world.clock.monotonicMs() - spool.savedMs >= SAVE_EVERY_MS) await saveDelta(spool)
}

/** Appends a whole answer, which consists of whole log entries, so that requests stay atomic at the other site. */
async function append(spool: Spool, changes: readonly Change[]): Promise<void> {
  const sizeBytes = encodeChanges(changes).length
  if ((spool.open?.sizeBytes ?? 0) + sizeBytes > tuningOf(spool.context).deltaBytes) await closeDelta(spool)
  const open: OpenDelta = (spool.open ??= {
    id: { incarnation: spool.incarnation, number: ++spool.lastNumber },
    madeMs: wallMsOf(spool.context),
    base: spool.cursor,
    end: new Map(),
    changes: [],
    sizeBytes: 0,
    isSaved: false,
  })
  // The answer omits what the other site has reported since this delta was opened, and may depend on it.
  open.base = union(open.base, spool.ledger.acked)
  open.end = union(open.end, newestOf(changes))
  for (const change of changes) open.changes.push(change)
  open.sizeBytes += sizeBytes
  open.isSaved = false
  spool.cursor = union(spool.cursor, open.end)
}

async function saveDelta(spool: Spool): Promise<void> {
  const { open } = spool
  if (open === undefined || open.isSaved) return
  const { id, base, end, changes } = open
  await spool.shelf.write({ type: 'delta', id, base, end, message: encodeCrdtMessage({ type: 'changes', changes }) })
  open.isSaved = true
  spool.savedMs = spool.context.world.clock.monotonicMs()
}

async function closeDelta(spool: Spool): Promise<void> {
  if (spool.open === undefined) return
  await saveDelta(spool)
  const { id, base, end, sizeBytes, madeMs } = spool.open
  spool.bundles = [...spool.bundles, { type: 'delta', id, base, end, sizeBytes, madeMs, file: '' }]
  spool.open = undefined
}

/** Spools the replica's full state, which it sends if its log no longer reaches back to the cursor. */
async function exportSnapshot(
  spool: Spool,
  stream: ReplicaStream,
  first: Extract<CrdtMessage, { type: 'cells' }>,
): Promise<void> {
  await closeDelta(spool)
  const end = first.vector
  const madeMs = spool.bundles[0]?.madeMs ?? wallMsOf(spool.context)
  const pieces: Spooled[] = []
  try {
    for (let cells = first; ; cells = await stream.next('cells')) {
      const { sequence, isLast } = cells
      const id = { incarnation: spool.incarnation, number: ++spool.lastNumber }
      const piece = { type: 'piece', id, end, sequence, isLast, message: encodeCrdtMessage(cells) } as const
      pieces.push({ ...headerOf(piece), madeMs, file: '' })
      await spool.shelf.write(piece)
      if (isLast) break
      stream.send({ type: 'more', stream: cells.stream, taken: sequence + 1 })
    }
  } catch (error) {
    await spool.shelf.delete(pieces)
    throw error
  }
  const replaced = removeCovered(spool, end)
  spool.bundles = [...spool.bundles, ...pieces]
  spool.cursor = union(spool.cursor, end)
  spool.snapshots++
  spool.context.log('the log does not reach back to what the other site has: sending a snapshot')
  await spool.shelf.delete(replaced)
}

function removeCovered(spool: Spool, vector: VersionVector): readonly Spooled[] {
  const covered = new Set(spool.bundles.filter(({ end }) => covers(vector, end)))
  spool.bundles = spool.bundles.filter((bundle) => !covered.has(bundle))
  return Array.from(covered)
}

async function onReport(spool: Spool, { tick, seen, have, held }: BundleReport): Promise<void> {
  const { ledger, context } = spool
  // If this agent has lost its directory, the other site ignores its reports until they pass the old ticks.
  ledger.tick = Math.max(ledger.tick, seen)
  if (tick <= ledger.seen) return
  ledger.seen = tick
  ledger.heardMs = wallMsOf(context)
  if (!covers(have, ledger.acked)) {
    context.log('the other site has lost writes: sending them again')
    return restartFrom(spool, have)
  }
  ledger.acked = have
  // Without this, what arrives from the other site would be echoed back to it.
  spool.cursor = union(spool.cursor, have)
  const acknowledged = removeCovered(spool, have)
  for (const bundle of spool.bundles) {
    const { incarnation, number } = bundle.id
    const isOvertaken = bundle.file !== '' && tickOf(bundle.file) < seen
    if (
      isOvertaken &&
      !held.some((one) => one.number <= number && number <= one.last && one.incarnation === incarnation)
    )
      bundle.file = ''
  }
  // The remaining bundles depend on the deleted ones, until the ledger says that the other site has those.
  await spool.save()
  return spool.shelf.delete(acknowledged)
}

async function restartFrom(spool: Spool, vector: VersionVector): Promise<void> {
  const dropped = [...spool.bundles, ...(spool.open === undefined ? [] : [spool.open])]
  spool.bundles = []
  spool.open = undefined
  spool.ledger.acked = vector
  spool.cursor = vector
  await spool.save()
  await spool.shelf.delete(dropped)
}
