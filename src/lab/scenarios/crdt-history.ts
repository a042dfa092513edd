/** Reads and writes CRDT values through a chosen server, and records the history for the checker. */
import { connectClient, type AvailableSpace, type AvailableValues, type Client } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import { checkAvailable, type Effect, type Part, type Saw, type Wrote } from '../checkers/index.ts'
import type { Stage } from '../run-case.ts'
import { isUnknownOutcome } from './scenario-template.ts'

export type Value = {
  readonly space: string
  readonly type: 'register' | 'counter' | 'set'
  readonly name: string
  /** The name of the CRDT map that contains this value, if any. */
  readonly map?: string
  /** The set element to add, remove or test. */
  readonly element?: string
}

/** A client process and the server it calls. */
export type Route = {
  readonly process: string
  readonly server: SimServer
  /** The server's side of the current network partition, if any. */
  readonly part?: Part
  readonly timeoutMs?: number
}

export type Shown = readonly string[] | number

export interface Ledger {
  /** Performs a CRDT write and records it in the history. Client errors are rethrown. */
  write(line: Route, value: Value, effect: Effect): Promise<void>
  /**
   * Reads a CRDT value and records it in the history. With `isFresh`, the read must reflect every write acknowledged
   * before it.
   */
  read(line: Route, value: Value, isFresh?: boolean): Promise<Shown>
  /** Reads every CRDT entry ever written to the space from one server, keyed by entry name. */
  readAll(line: Route, space: string): Promise<ReadonlyMap<string, Shown>>
  /** Records that all replicas converged on these values, with no writes in flight. */
  settled(space: string, all: ReadonlyMap<string, Shown>): void
  /** Name of the replica that serves the space on this server, if any. */
  replicaAt(server: SimServer, space: string): string | undefined
  problems(): readonly string[]
  close(): void
}

const TIMEOUT_MS = 3_000
/** Placeholder value for an element that is present in its set. */
export const PRESENT = 'it'

type RecordedWrite = Omit<Wrote, 'isOwed'> & {
  readonly space: string
  readonly isKept: () => boolean
  /**
   * Logical time from which all replicas had the write, so that no single disk loss can lose it. Undefined until then.
   */
  everywhereFrom: number | undefined
}

export function createLedger({ simulation, cluster }: Pick<Stage, 'simulation' | 'cluster'>): Ledger {
  const clients = new Map<string, Client>()
  const writes: RecordedWrite[] = []
  const reads: Saw[] = []
  const values = new Map<string, Value>()
  let order = 0
  /** The count of disk losses and departed servers at the time a space's replicas last converged. */
  let lostBefore = 0

  const spaceAt = ({ process, server }: Route, space: string): AvailableSpace => {
    const key = `${process} ${server.address}`
    const { world } = simulation.process(process)
    const client =
      clients.get(key) ??
      connectClient(world, { ...cluster.access, endpoints: [server.address], timeoutMs: TIMEOUT_MS })
    clients.set(key, client)
    return client.space(space, { kind: 'available' })
  }
  const copyAt = (server: SimServer, space: string): string | undefined => {
    const copy = server.running === undefined ? undefined : cluster.copyAt(server.name, space)
    return copy && `${server.name}, replica ${copy.toString(16)}${'*'.repeat(server.process.disk.losses)}`
  }
  /** Counts disk losses, plus departed servers that may have had unreplicated writes. */
  const losses = (): number =>
    cluster.servers.reduce((sum, { process, removed, member }) => {
      const isGone = removed || member?.isOut === true
      return sum + process.disk.losses + (isGone ? 1 : 0)
    }, 0)

  const readAll = async (line: Route, space: string): Promise<ReadonlyMap<string, Shown>> => {
    const at = spaceAt(line, space)
    const all = new Map<string, Shown>()
    const elements = new Map<string, ReadonlySet<string>>()
    for (const [cell, value] of values) {
      if (value.space !== space) continue
      if (value.element === undefined) {
        all.set(cell, await shown(at, value))
        continue
      }
      const set = `${value.map}/${value.name}`
      const known = elements.get(set) ?? new Set(await valuesIn(at, value).set(value.name).values())
      elements.set(set, known)
      all.set(cell, known.has(value.element) ? [PRESENT] : [])
    }
    return all
  }

  return {
    async write(line, value, effect) {
      const { server, process } = line
      const cell = entryNameOf(value)
      values.set(cell, value)
      const before = copyAt(server, value.space)
      const invoked = order++
      const note = (copy: string | undefined, completed: number): void => {
        const lost = losses()
        const isKept = (): boolean => losses() === lost || (copy !== undefined && copyAt(server, value.space) === copy)
        const { space } = value
        // A write without a response may take effect after the partition has healed.
        const part = completed === Number.POSITIVE_INFINITY ? undefined : line.part
        writes.push({
          space,
          cell,
          effect,
          by: process,
          copy,
          part,
          invoked,
          completed,
          isKept,
          everywhereFrom: undefined,
        })
      }
      try {
        await change(spaceAt(line, value.space), value, effect, line.timeoutMs)
      } catch (error) {
        if (isUnknownOutcome(error)) note(undefined, Number.POSITIVE_INFINITY)
        throw error
      }
      note(before === copyAt(server, value.space) ? before : undefined, order++)
    },
    async read(line, value, isFresh = false) {
      const { server, process } = line
      const before = copyAt(server, value.space)
      const invoked = order++
      const found = await shown(spaceAt(line, value.space), value, { timeoutMs: line.timeoutMs, isFresh })
      const copy = before === copyAt(server, value.space) ? before : undefined
      reads.push({
        cell: entryNameOf(value),
        by: process,
        copy,
        invoked,
        completed: order++,
        hasAll: isFresh,
        hasCommon: losses() === lostBefore,
        isFinal: false,
        shown: found,
      })
      return found
    },
    readAll,
    settled(space, all) {
      const invoked = order++
      for (const write of writes) if (write.space === space && isOwed(write)) write.everywhereFrom ??= invoked
      lostBefore = losses()
      const completed = order++
      for (const [cell, found] of all)
        reads.push({
          cell,
          by: 'everybody',
          copy: undefined,
          invoked,
          completed,
          hasAll: true,
          isFinal: true,
          shown: found,
        })
    },
    replicaAt: copyAt,
    problems: () =>
      checkAvailable(
        Array.from(writes, (write) => ({ ...write, isOwed: isOwed(write) })),
        reads,
      ),
    close() {
      for (const client of clients.values()) client.close()
    },
  }
}

const isOwed = ({ completed, isKept, everywhereFrom }: RecordedWrite): boolean =>
  completed < Number.POSITIVE_INFINITY && (everywhereFrom !== undefined || isKept())

const entryNameOf = ({ space, type, name, map, element }: Value): string => {
  const place = `${type} ${map === undefined ? '' : `${map}/`}${name} of ${space}`
  return element === undefined ? place : `${element} in ${place}`
}

const valuesIn = (space: AvailableSpace, { map }: Value): AvailableValues =>
  map === undefined ? space : space.map(map)

async function change(space: AvailableSpace, value: Value, effect: Effect, timeoutMs = TIMEOUT_MS): Promise<unknown> {
  const { type, name, element = '' } = value
  const at = valuesIn(space, value)
  const options = { timeoutMs }
  if (type === 'set')
    return effect.type === 'remove' ? at.set(name).delete(element, options) : at.set(name).add(element, options)
  if (effect.type === 'remove')
    return type === 'counter' ? at.counter(name).delete({ ...options, force: true }) : at.register(name).delete(options)
  if (effect.type === 'add') return at.counter(name).add(effect.amount, options)
  return at.register(name).put(effect.value, options)
}

type How = { readonly timeoutMs?: number | undefined; readonly isFresh?: boolean }

async function shown(
  space: AvailableSpace,
  value: Value,
  { timeoutMs = TIMEOUT_MS, isFresh = false }: How = {},
): Promise<Shown> {
  const { type, name, element = '' } = value
  const at = valuesIn(space, value)
  const options = { timeoutMs, ...(isFresh && { atMostStaleMs: 0 }) }
  if (type === 'counter') return at.counter(name).get(options)
  if (type === 'register') return at.register(name).all(options)
  return (await at.set(name).has(element, options)) ? [PRESENT] : []
}
