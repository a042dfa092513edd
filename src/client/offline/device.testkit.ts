/** Connects offline clients to simulated replicas over a network that drops, duplicates and delays. */
import { fromBase64, toBase64, utf8 } from '../../platform/base/index.ts'
import type { OfflineBatchResult, Operation, ValueName } from '../../replication/crdt/index.ts'
import { encodeEntryKey, decodeEntryKey, prefixesOf, latestFirst } from '../../replication/crdt/index.ts'
import type { Machines } from '../../replication/crdt/machine.testkit.ts'
import type { Dot, DottedValue } from '../../protocol/wire/index.ts'
import { sha256 } from '@noble/hashes/sha2.js'
import { joinKey, splitKey, TYPES } from './keys.ts'
import { nameOf } from './cache.ts'
import type { EntryKey, EntryValue, PushResponse, PushRequest, Remote, Store, WriteDot } from './types.ts'

const LIFE = '1'
const PATIENCE_MS = 6_000
const bytesOf = (text: string): Uint8Array => fromBase64(text) ?? new Uint8Array(0)
const dotOf = ({ run, number }: WriteDot): Dot => ({ run: BigInt(run), number })
const toName = ({ run, number }: Dot): string => nameOf({ run: String(run), number })

export function cellAt(key: EntryKey): Uint8Array {
  const { type, name, map, element } = splitKey(key)
  const place: ValueName = {
    type: (['register', 'counter', 'set'] as const)[TYPES.indexOf(type as 'SET')] ?? 'register',
    name: bytesOf(name),
    map: bytesOf(map),
  }
  return encodeEntryKey(place, place.type === 'set' ? bytesOf(element) : undefined)
}

function keyAt(cell: Uint8Array): EntryKey | undefined {
  const place = decodeEntryKey(cell)
  if (place === undefined) return undefined
  const type = TYPES[['register', 'counter', 'set'].indexOf(place.type)] ?? ''
  return joinKey({ type, name: toBase64(place.name), map: toBase64(place.map), element: toBase64(place.element) })
}

const valuesOf = (held: readonly DottedValue[]): readonly EntryValue[] =>
  latestFirst(held).map(({ dot, bytes, timeMs, shares }) => ({
    name: toName(dot),
    value: toBase64(bytes),
    timeMs,
    sum: shares.reduce((sum, one) => sum + one.sum, 0n),
  }))

export function operationOf({ cell: key, kind, value, amount, timeMs }: PushRequest['writes'][number]): Operation {
  const cell = cellAt(key)
  if (kind === 'remove') return { type: 'remove', cell }
  if (kind === 'add') return { type: 'add', cell, amount: BigInt(amount) }
  return { type: 'put', cell, timeMs, bytes: bytesOf(value) }
}

/** The values that a replica holds for this key. */
export function heldAt(machines: Machines, place: number, key: EntryKey): readonly DottedValue[] {
  let found: readonly DottedValue[] = []
  machines.all[place]?.copy?.read(cellAt(key), (held) => (found = held.ok ? held.value : []))
  return found
}

/** The values expected to be absent at the end: those that never arrived, or were overwritten by a write that did. */
export function replacedIn(
  written: ReadonlyMap<string, { readonly seen: readonly string[] }>,
  hasArrived: (value: string) => boolean,
): ReadonlySet<string> {
  const gone = new Set<string>()
  for (const [value, { seen }] of written) if (hasArrived(value)) for (const one of seen) gone.add(one)
  // Overwriting is transitive through writes that never arrived.
  for (const value of gone) if (!hasArrived(value)) for (const one of written.get(value)?.seen ?? []) gone.add(one)
  for (const value of written.keys()) if (!hasArrived(value)) gone.add(value)
  return gone
}

export type Network = {
  /** The machine that the client reaches, or undefined while offline. */
  at: number | undefined
  /** Draws the fate of a request or response. */
  readonly draw: () => 'arrives' | 'lost' | 'late' | 'twice'
  /** Requests that arrive later. */
  readonly late: (() => void)[]
}

/** One client's simulated transport. */
export function remoteOf(machines: Machines, network: Network): Remote & { cut(): void } {
  let end: ((why: string) => void) | undefined
  const remote: Remote & { cut(): void } = {
    cut() {
      end?.('cut off')
    },
    pull({ keep, seen }, heard, ended) {
      const machine = network.at === undefined ? undefined : machines.all[network.at]
      const copy = machine?.copy
      let isOpen = true
      const stop = (): void => {
        isOpen = false
        end = undefined
      }
      end = (why) => {
        if (!isOpen) return
        stop()
        ended(why)
      }
      if (machine === undefined || copy === undefined) {
        // Report the failure asynchronously, like a real network.
        const own = end
        network.late.push(() => own('nobody there'))
        return stop
      }
      const opened = copy.watch(
        {
          prefixes: keep.flatMap((prefix) => prefixesOf({ name: utf8(prefix), map: new Uint8Array(0), prefix: true })),
          after: seen.length === 0 ? undefined : new Map(seen.map(({ run, number }) => [BigInt(run), number])),
          withExisting: seen.length === 0,
        },
        {
          deliver({ cells, vector, isReset }) {
            if (!isOpen) return false
            heard({
              life: LIFE,
              server: String(machine.id),
              door: String(copy.devices.door),
              cells: cells.flatMap(({ key, held }) => {
                const cell = keyAt(key)
                return cell === undefined ? [] : [{ cell, values: valuesOf(held) }]
              }),
              seen: Array.from(vector ?? [], ([run, number]) => ({ run: String(run), number })),
              reset: isReset,
              whole: vector !== undefined,
            })
            return true
          },
          end: (why) => end?.(why.message),
        },
      )
      if (!opened.ok) return stop
      return () => {
        stop()
        opened.value.close()
      }
    },
    push(request, done) {
      let isAnswered = false
      const answer = (said: PushResponse): void => {
        if (isAnswered) return
        isAnswered = true
        done(said)
      }
      const giveUp = (): void => void (isAnswered = true)
      // The server may crash before it responds.
      machines.clock(() => true).setTimer(PATIENCE_MS, () => answer({ type: 'failed', why: 'no answer' }))
      const arrive = (): void => {
        const machine = machines.all.find(({ id }) => String(id) === request.server)
        if (machine?.copy === undefined) return answer({ type: 'failed', why: 'away' })
        return machine.copy.devices.push(batchOf(request), machines.nowMs + 5_000, (result) => {
          if (network.draw() === 'lost') answer({ type: 'failed', why: 'the answer was lost' })
          else answer(result.ok ? toPushResponse(result.value) : { type: 'failed', why: result.error.message })
        })
      }
      const fate = network.at === undefined ? 'tunnel' : network.draw()
      if (fate === 'late' || fate === 'twice') network.late.push(arrive)
      // The client may retry while the original request is still in flight.
      if (fate === 'arrives' || fate === 'twice') arrive()
      else network.late.push(() => answer({ type: 'failed', why: fate }))
      return giveUp
    },
  }
  return remote
}

function batchOf({ device, number, door, attempt, writes }: PushRequest): Parameters<Pushes>[0] {
  return {
    device: bytesOf(device),
    person: 'ann',
    number,
    door: BigInt(door),
    attempt,
    digest: sha256(utf8(JSON.stringify(writes))),
    operations: writes.map((write) => ({
      operation: operationOf(write) as Exclude<Operation, { readonly type: 'end' }>,
      seen: write.seen.map(dotOf),
      own: write.own,
    })),
  }
}
type Pushes = NonNullable<Machines['all'][number]['copy']>['devices']['push']

function toPushResponse(answer: OfflineBatchResult): PushResponse {
  if (answer.type === 'behind') return { ...answer, lacking: answer.lacking.map(toName) }
  if (answer.type !== 'taken') return answer
  return {
    type: 'taken',
    isAlone: answer.isAlone,
    results: answer.results.map(({ name, refusal }) => ({
      ...(name && { name: toName(name) }),
      ...(refusal !== undefined && { refusal }),
    })),
  }
}

/** A delayed commit: `act` applies it and returns the result for `told`. */
type Late = { act(): boolean | undefined; told(isStored: boolean | undefined): void }

export type TestStore = Store & {
  readonly records: Map<string, string>
  /** `full` fails commits cleanly, and `broken` leaves their outcome unknown. */
  health: 'well' | 'full' | 'broken'
  /** The `health` values for the next commits. */
  readonly next: TestStore['health'][]
  /** If set, commits queue here until `answer`. */
  readonly late: Late[] | undefined
  /** Completes the oldest queued commit. */
  answer(): void
  /** Completes all queued commits, including those they trigger. */
  answerAll(): void
  /** Simulates a crash in which the first `done` queued commits still apply. */
  crash(done: number): void
}

/** An in-memory store that survives client restarts. `draw` decides whether a broken store applies a commit. */
export function createTestStore(draw: () => boolean = () => false, isLate = false): TestStore {
  const records = new Map<string, string>()
  const change = (store: TestStore, changes: ReadonlyMap<string, string | undefined>): boolean | undefined => {
    store.health = store.next.shift() ?? store.health
    const { health } = store
    for (const [name, text] of health === 'well' || (health === 'broken' && draw()) ? changes : []) {
      if (text === undefined) records.delete(name)
      else records.set(name, text)
    }
    return health === 'broken' ? undefined : health === 'well'
  }
  return {
    records,
    health: 'well',
    next: [],
    late: isLate ? [] : undefined,
    kept: 'kept',
    load: (done) => done(new Map(records)),
    commit(changes, done) {
      if (this.late === undefined) return done(change(this, changes))
      return void this.late.push({ act: () => change(this, changes), told: done })
    },
    answer() {
      const first = this.late?.shift()
      first?.told(first.act())
    },
    answerAll() {
      while (this.late !== undefined && this.late.length > 0) this.answer()
    },
    crash(done) {
      for (const one of this.late?.splice(0).slice(0, done) ?? []) one.act()
    },
    clear(done) {
      records.clear()
      done()
    },
    close: (done) => done(),
  }
}
