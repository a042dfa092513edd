/** Generates random client operations on CRDT registers, counters and sets, often on the same keys. */
import type { Stage } from '../run-case.ts'
import { PRESENT, type Ledger, type Route, type Value } from './crdt-history.ts'
import type { OperationContext } from './scenario-template.ts'

/** Operations per client before switching keys, because long per-key histories are slow to check. */
const ERA = 12
/** Fraction of calls sent to the client's local server. */
const AT_HOME = 0.6
/**
 * Threshold on the random draw that selects an operation: below it, the operation is a read that allows no staleness.
 */
const FRESH = 0.1
/** A set removal picks one of this many most recently added elements. */
const LATEST = 16
const FEW = ['a', 'b', 'c'] as const

export interface CrdtWorkload {
  /** Performs one random operation. Client errors are rethrown. */
  act(turn: OperationContext): Promise<void>
}

type Visit = OperationContext & { readonly line: Route; readonly space: string; readonly era: number }
type Act = (visit: Visit, ledger: Ledger) => Promise<unknown>

export function createCrdtWorkload(
  { cluster }: Pick<Stage, 'cluster'>,
  ledger: Ledger,
  spaces: readonly string[],
): CrdtWorkload {
  const added: Value[] = []

  const addElement: Act = async ({ line, space, id }) => {
    const value = { space, type: 'set', name: 'all', element: id } as const
    added.push(value)
    await ledger.write(line, value, { type: 'put', value: PRESENT })
  }
  const removeElement: Act = async ({ line, fraction, integer }) => {
    const latest = added.slice(-LATEST)
    const value = latest[integer(4, latest.length)]
    if (value === undefined) return
    // Usually read first: a removal is certain to take effect only if its replica has observed the element.
    if (fraction(5) < 0.7) await ledger.read(line, value)
    if (fraction(6) < 0.7) await ledger.write(line, value, { type: 'remove' })
  }

  const acts: readonly (readonly [share: number, act: Act])[] = [
    [0.3, onRegister],
    [0.2, addElement],
    [0.15, removeElement],
    [0.1, onFewElements],
    [0.15, onCounter],
    [0.1, onDeletableCounter],
  ]

  return {
    async act(turn) {
      const { id, number, fraction, integer } = turn
      const process = id.slice(0, id.lastIndexOf('-'))
      const servers = cluster.servers.filter(({ removed }) => !removed)
      const home = Number(/\d+$/.exec(process)?.[0] ?? 0)
      const server = servers[(fraction(0) < AT_HOME ? home : integer(1, servers.length)) % servers.length]
      const space = spaces[integer(2, spaces.length)]
      if (server === undefined || space === undefined) return
      const visit = { ...turn, line: { process, server }, space, era: Math.floor(number / ERA) }
      let left = fraction(3)
      for (const [share, act] of acts) {
        left -= share
        if (left >= 0) continue
        await act(visit, ledger)
        return
      }
    },
  }
}

const onRegister: Act = async ({ line, space, era, id, fraction, integer }, ledger) => {
  const isInMap = integer(4, 2) === 1
  const value = { space, type: 'register', name: `era-${era}`, ...(isInMap && { map: 'profile' }) } as const
  const drawn = fraction(5)
  if (drawn < 0.4) return ledger.read(line, value, drawn < FRESH)
  return ledger.write(line, value, drawn < 0.9 ? { type: 'put', value: id } : { type: 'remove' })
}

/** Repeatedly adds and removes the same few set elements. */
const onFewElements: Act = async ({ line, space, era, fraction, integer }, ledger) => {
  const value = { space, type: 'set', name: `few-${era}`, element: FEW[integer(4, FEW.length)] ?? 'a' } as const
  const drawn = fraction(5)
  if (drawn < 0.3) return ledger.read(line, value)
  return ledger.write(line, value, drawn < 0.7 ? { type: 'put', value: PRESENT } : { type: 'remove' })
}

/** Reads or adds to a CRDT counter that is never deleted, so every increment must survive. */
const onCounter: Act = async ({ line, space, fraction, integer }, ledger) => {
  const value = { space, type: 'counter', name: 'visits' } as const
  if (fraction(4) < 0.3) return ledger.read(line, value, fraction(4) < FRESH)
  return ledger.write(line, value, { type: 'add', amount: integer(5, 12) - 3 })
}

const onDeletableCounter: Act = async ({ line, space, era, fraction, integer }, ledger) => {
  const value = { space, type: 'counter', name: `era-${era}` } as const
  const drawn = fraction(4)
  if (drawn < 0.3) return ledger.read(line, value)
  return ledger.write(line, value, drawn < 0.8 ? { type: 'add', amount: 1 + integer(5, 9) } : { type: 'remove' })
}
