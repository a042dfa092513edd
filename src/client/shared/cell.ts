/**
 * Changes values that many clients change at once, where each change depends on the value before it: counters and rate
 * limits. Changes that a client is asked for while it writes are made together by its next write, so hundreds of them
 * cost a few transactions. No change is lost or made twice: a write has an effect only if the value has not changed
 * since it was read.
 */
import { failure, latin1, SkeinError, text } from '../../base/index.ts'
import type { Codec } from '../codec.ts'
import { createGatherer } from '../keys/gather.ts'
import { isRefusal, keysIfMergeable, merged } from '../keys/merged.ts'
import type { Lease } from '../lease.ts'
import type { Comparison, Operation } from '../keys/transaction.ts'
import type { TtlLeases } from '../leases/ttl-leases.ts'
import type { StoreCalls } from '../store-calls.ts'
import type { View } from '../watches/view.ts'

/** The result of applying a change to a value. If `next` is undefined, the value stays as it is. */
export type Step<T, Answer> = { readonly next: T | undefined; readonly answer: Answer }

export type Change<T, Answer> = {
  readonly step: (current: T | undefined) => Step<T, Answer>
  /** How long the value is kept after its first change. Undefined means for ever. */
  readonly ttlSeconds?: number | undefined
  /** If true, the time begins again with each change. */
  readonly isRenewed?: boolean
  /** The value may be created only if these hold. If they do not, the change rejects with Displaced. */
  readonly onlyIf?: readonly Comparison[]
  /** These run in the transaction that writes the value, and only if this change alters it. */
  readonly operations?: readonly Operation<unknown>[]
}

/** `results` are those of the change's operations. There are none if the change has left the value as it was. */
export type Changed<Answer> = { readonly answer: Answer; readonly results: readonly unknown[] }

/** The value of a cell cannot be here, because something else uses its key or because it is elsewhere. */
export class Displaced extends Error {}

/** A value to be written, the time for which it is kept, and what is done together with it. */
type NewValue = {
  readonly value: unknown
  readonly lasts: Omit<Change<unknown, unknown>, 'step'>
  readonly operations: readonly Operation<unknown>[]
}

export interface Cells {
  /**
   * Applies a change. Rejects with `contended` if other clients were quicker 64 times, with `outcome-unknown` if the
   * change may have been made, and with whatever `step` throws.
   */
  change<T, Answer>(key: Uint8Array, codec: Codec<T>, change: Change<T, Answer>): Promise<Changed<Answer>>
  /** The value was changed in another way, so the next change reads it again. */
  forget(key: Uint8Array, codec: Pick<Codec<unknown>, 'name'>): void
}

/** A value as it was in the store at the time `readMs`. */
type StoredValue<T> = { readonly value: T; readonly modRevision: number } | undefined
type Cell<T> = {
  known: StoredValue<T>
  readMs: number
  readonly change: (change: Change<T, unknown>) => Promise<ChangeOutcome>
}
/** The outcome of one change. */
type ChangeOutcome = Changed<unknown> | { readonly error: unknown }

const ATTEMPTS = 64
const MOST_CHANGES = 10_000
/** Changes share a write while their operations write at most so many keys. Servers take 128 unless told otherwise. */
const MOST_KEYS = 64
/** The number of recently changed values that a client remembers, so that it need not read them first. */
const MOST_CELLS = 10_000
/** If a change does not alter a value, the known value is used without reading it again, for at most this long. */
const FRESH_MS = 1_000

export type CellParts = {
  readonly client: StoreCalls
  readonly ttlLeases: TtlLeases
  readonly nowMs: () => number
  /** Waits for a random time, which is longer after more attempts. */
  readonly pause: (attempt: number) => Promise<void>
}

export function createCells(parts: CellParts): Cells {
  const cells = new Map<string, Cell<unknown>>()
  const nameOf = (key: Uint8Array, { name }: Pick<Codec<unknown>, 'name'>): string =>
    JSON.stringify([name, latin1(key)])
  return {
    async change(key, codec, change) {
      const name = nameOf(key, codec)
      const cell = cells.get(name) ?? createCell(parts, parts.client.with({ codec, prefix: key }) as View<unknown>)
      if (cells.size >= MOST_CELLS) cells.clear()
      cells.set(name, cell)
      const done = await cell.change(change as Change<unknown, unknown>)
      if ('error' in done) throw done.error
      return done as never
    },
    forget: (key, codec) => void cells.delete(nameOf(key, codec)),
  }
}

/** Makes the function that changes values. The view's prefix is the whole key of a value. */
function createCell(parts: CellParts, view: View<unknown>): Cell<unknown> {
  const cell: Cell<unknown> = {
    known: undefined,
    readMs: Number.NEGATIVE_INFINITY,
    change: createGatherer(async (changes) => inTurn(sharingWrites(changes)), MOST_CHANGES),
  }
  const inTurn = async (lists: readonly Changes[]): Promise<readonly ChangeOutcome[]> => {
    const outcomes: (readonly ChangeOutcome[])[] = []
    for (const changes of lists) outcomes.push(await together(changes))
    return outcomes.flat()
  }
  const together = async (changes: Changes): Promise<readonly ChangeOutcome[]> => {
    try {
      return await changeAll(parts, view, cell, changes)
    } catch (error) {
      // The value may be one that cannot be decoded, and somebody may correct it. So it is forgotten here, and the
      // next change reads it again.
      cell.known = undefined
      // No change is refused because of the operations of another one.
      const isShared = changes.length > 1 && changes.some(({ operations = [] }) => operations.length > 0)
      if (!isShared || !isRefusal(error)) return changes.map(() => ({ error }))
      const half = changes.length >> 1
      return inTurn([changes.slice(0, half), changes.slice(half)])
    }
  }
  return cell
}

type Changes = readonly Change<unknown, unknown>[]

/** Divides changes, in their order, into lists of which each can be one transaction. */
function sharingWrites(changes: Changes): readonly Changes[] {
  const lists: Change<unknown, unknown>[][] = []
  /** The keys that the operations of the last list write. It is undefined if that list takes no further change. */
  let written: Set<string> | undefined
  for (const change of changes) {
    const keys = keysOf(change.operations ?? [])
    const fits = keys?.every((key) => written?.has(key) === false && written.size + keys.length <= MOST_KEYS) === true
    if (written !== undefined && fits) lists.at(-1)?.push(change)
    else {
      lists.push([change])
      written = keys && new Set()
    }
    for (const key of keys ?? []) written?.add(key)
  }
  return lists
}

function keysOf(operations: readonly Operation<unknown>[]): readonly string[] | undefined {
  return keysIfMergeable(operations.map(({ request }) => request))
}

async function changeAll(
  parts: CellParts,
  view: View<unknown>,
  cell: Cell<unknown>,
  changes: Changes,
): Promise<readonly ChangeOutcome[]> {
  const { client, nowMs, pause } = parts
  const lasts = changes.find(({ ttlSeconds }) => ttlSeconds !== undefined) ?? {}
  const read = async (): Promise<void> => {
    cell.known = (await merged(client).read(view.op.get(''))).result
    cell.readMs = nowMs()
  }
  if (cell.known === undefined) await read()
  for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
    const { value, done, operations } = runSteps(cell.known?.value, changes)
    if (value === undefined) {
      if (nowMs() - cell.readMs < FRESH_MS) return done
      await read()
      continue
    }
    const results = await write(parts, view, cell, { value, lasts, operations: operations.flat() })
    if (results !== undefined) return withResults(done, operations, results)
    await pause(attempt)
  }
  const message = `others changed ${text(view.when('').exists().compare.key)} before each of ${ATTEMPTS} attempts`
  throw new SkeinError(failure('contended', message))
}

/**
 * Applies all changes to the value, one after the other. The result's `value` is undefined if nothing has to be
 * written. Its `operations` are those that are to run, for each change.
 */
function runSteps(
  current: unknown,
  changes: Changes,
): { readonly value: unknown; readonly done: readonly ChangeOutcome[]; readonly operations: OperationsOfEach } {
  let value: unknown
  const toRun: (readonly Operation<unknown>[])[] = changes.map(() => [])
  const done = changes.map(({ step, operations }, i): ChangeOutcome => {
    try {
      const { next, answer } = step(value ?? current)
      value = next ?? value
      if (next !== undefined && operations !== undefined) toRun[i] = operations
      return { answer, results: [] }
    } catch (error) {
      return { error }
    }
  })
  return { value, done, operations: toRun }
}

type OperationsOfEach = readonly (readonly Operation<unknown>[])[]

/** Gives each change its share of the results of a transaction. */
function withResults(
  done: readonly ChangeOutcome[],
  operations: OperationsOfEach,
  results: readonly unknown[],
): readonly ChangeOutcome[] {
  let end = 0
  return done.map((outcome, i) => {
    const start = end
    end += operations[i]?.length ?? 0
    return 'error' in outcome || start === end ? outcome : { ...outcome, results: results.slice(start, end) }
  })
}

/**
 * Writes the value, and resolves with the results of the operations. Resolves with undefined if another client has
 * changed the value meanwhile. Then it is read again.
 */
async function write(
  { client, ttlLeases, nowMs }: CellParts,
  view: View<unknown>,
  cell: Cell<unknown>,
  { value, lasts: { ttlSeconds, isRenewed, onlyIf = [] }, operations }: NewValue,
): Promise<readonly unknown[] | undefined> {
  const { known } = cell
  const commit = async (lease?: Lease) => {
    // A value that exists keeps its lease, and so ends at the same time as before.
    const options = lease === undefined ? { ignoreLease: known !== undefined } : { lease }
    const isSame = view.when('').modRevision.equals(known?.modRevision ?? 0)
    const change = client
      .txn()
      .if(isSame, ...(known === undefined ? onlyIf : []))
      .do(view.op.put('', value, options), ...operations)
      .else(view.op.get(''))
    if (keysOf(operations) !== undefined) return merged(client).write(change.nested())
    const result = await change.commit()
    return { result, revision: result.revision }
  }
  // If the outcome is unknown, the stored value is unknown as well.
  cell.known = undefined
  const isTimed = ttlSeconds !== undefined && (known === undefined || isRenewed === true)
  const { result, revision } = await (isTimed ? ttlLeases.withLease(ttlSeconds, commit) : commit())
  cell.known = result.succeeded ? { value, modRevision: revision } : result.results[0]
  cell.readMs = nowMs()
  // The value is as little there as before, so the other conditions do not hold.
  if (!result.succeeded && known === undefined && cell.known === undefined && onlyIf.length > 0) throw new Displaced()
  return result.succeeded ? result.results.slice(1) : undefined
}
