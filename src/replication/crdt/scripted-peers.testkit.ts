/** Helpers for CRDT replica tests, including a single replica with scripted peers. */
import assert from 'node:assert/strict'
import { EMPTY, utf8 } from '../../platform/base/index.ts'
import type { CrdtMessage, CrdtEntry, Change, DottedValue, VersionVector } from '../../protocol/wire/index.ts'
import { encodeEntryKey } from './entry-keys.ts'
import type { Operation } from './draft.ts'
import { createMachines, type Machine, type Machines, type Sent } from './machine.testkit.ts'
import { drawsOf } from './random.testkit.ts'
import type { CrdtReplica } from './types.ts'

export const register = (name: string): Uint8Array => encodeEntryKey({ type: 'register', name: utf8(name), map: EMPTY })

/** Zero-padded names that sort numerically. */
export const names = (count: number, prefix = 'n'): readonly string[] =>
  Array.from({ length: count }, (_, i) => prefix + String(i).padStart(5, '0'))

export function putOf(name: string, sizeBytes = 5, ttlMs?: number): Extract<Operation, { type: 'put' }> {
  const value = { type: 'put', cell: register(name), timeMs: 1, bytes: new Uint8Array(sizeBytes) } as const
  return ttlMs === undefined ? value : { ...value, ttlMs }
}

export function put(machine: Machine | undefined, name: string, sizeBytes?: number, ttlMs?: number): void {
  machine?.copy?.write([putOf(name, sizeBytes, ttlMs)], () => undefined)
}

export function heldAt(machine: Machine | undefined, cell: Uint8Array): readonly DottedValue[] {
  let found: readonly DottedValue[] = []
  machine?.copy?.read(cell, (held) => (found = held.ok ? held.value : []))
  return found
}

export const has = (machine: Machine | undefined, name: string): boolean => heldAt(machine, register(name)).length > 0

export const writesOf = ({ copy }: Machine): number =>
  Array.from(copy?.vector.values() ?? []).reduce((sum, n) => sum + n, 0)

export function begin(count: number, keepEntries: number): Machines {
  const machines = createMachines(count, keepEntries, drawsOf(1), () => undefined)
  machines.run(10)
  return machines
}

/** A version vector with `number` writes of a scripted actor. */
export const upTo = (number: number, run = 7n): VersionVector => new Map([[run, number]])

export function changeOf(number: number, name: string, run = 7n): Change {
  const effect = { type: 'put', timeMs: 1, bytes: EMPTY } as const
  return { dot: { run, number }, cell: register(name), replaces: [], effect }
}

export function cellWith(name: string, number = 1): CrdtEntry {
  return { key: register(name), held: [{ dot: { run: 7n, number }, timeMs: 1, bytes: EMPTY, shares: [] }] }
}

export type ScriptedReplica = {
  readonly machines: Machines
  readonly machine: Machine
  readonly copy: CrdtReplica
  readonly run: (forMs: number) => void
  /** Delivers a message from peer `place` to the replica under test (place 0). */
  readonly say: (place: number, message: CrdtMessage) => void
  /** Takes the messages of this type sent to the peer since the last call. */
  readonly got: <T extends CrdtMessage['type']>(place: number, type: T) => Extract<CrdtMessage, { type: T }>[]
  /** Writes the operations as one log entry and waits until it is durable. */
  readonly write: (...operations: readonly Operation[]) => void
  readonly idOf: (place: number) => Machine['id']
}

/** Creates a replica connected to empty peers that send only what the test scripts. */
export function scriptedReplica(peers: number, keepEntries: number): ScriptedReplica {
  const machines = begin(1 + peers, keepEntries)
  const [machine, ...others] = machines.all as readonly [Machine, ...Machine[]]
  const copy = machine.copy as CrdtReplica
  for (const other of others) {
    other.copy = undefined
    other.life++
  }
  let sent: Sent[] = []
  machines.onSent = (one) => void sent.push(one)
  const idOf = (place: number): Machine['id'] => (machines.all[place] as Machine).id
  return {
    machines,
    machine,
    copy,
    idOf,
    run: (forMs) => machines.run(forMs),
    say: (place, message) => copy.onMessage(idOf(place), message),
    got<T extends CrdtMessage['type']>(place: number, type: T) {
      const found = sent.filter(({ to, message }) => to === idOf(place) && message.type === type)
      sent = sent.filter((one) => !found.includes(one))
      return found.map(({ message }) => message as Extract<CrdtMessage, { type: T }>)
    },
    write(...operations) {
      let isWritten = false
      copy.write(operations, ({ ok }) => (isWritten = ok))
      machines.run(1)
      assert.ok(isWritten, 'a write is answered as soon as the log has it')
    },
  }
}
