/**
 * Draws small histories of transactions that run at once, and decides by trying all orders whether one explains them.
 */
import assert from 'node:assert/strict'
import fc from 'fast-check'
import { checkHistory, type CheckHistoryOptions, type HistoryVerdict } from './check.ts'

/** A transaction's micro-operation: the value read (`r`) or written. */
export type Micro = readonly [f: string, key: string, value: number | readonly number[] | null]
export type TestTransaction = { readonly body: readonly Micro[]; readonly end?: 'ok' | 'fail' | 'info' }

type Options = Omit<CheckHistoryOptions, 'format'>

/** Checks transactions that ran sequentially. */
export function checkSequential(
  options: Options,
  ...transactions: readonly (readonly Micro[] | TestTransaction)[]
): HistoryVerdict {
  return checkEvents(
    options,
    transactions.flatMap((one, process) => [
      { one, process, isEnd: false },
      { one, process, isEnd: true },
    ]),
  )
}

export type Event = {
  readonly one: readonly Micro[] | TestTransaction
  readonly process: number
  readonly isEnd: boolean
}

export function checkEvents(options: Options, events: readonly Event[]): HistoryVerdict {
  const lines = events.map(({ one, process, isEnd }) => {
    const { body, end = 'ok' } = 'body' in one ? one : { body: one }
    const asked = body.map(([f, key, value]) => [f, key, f === 'r' ? null : value])
    const type = isEnd ? end : 'invoke'
    return JSON.stringify({ process, type, f: 'txn', value: type === 'ok' ? body : asked })
  })
  const result = checkHistory(lines.join('\n'), { format: 'skein', ...options })
  assert.ok(result.ok, result.ok ? '' : result.error.message)
  return result.value
}

export const names = (verdict: HistoryVerdict): readonly string[] => verdict.anomalies.map(({ name }) => name)

/** The name of writes, and what a write turns the previous value into. */
export type Register = { readonly write: string; apply(before: Value, value: number): Value }
type Value = number | readonly number[] | null
export const LIST: Register = {
  write: 'append',
  apply: (before, value) => [...((before ?? []) as readonly number[]), value],
}
export const REGISTER: Register = { write: 'w', apply: (_, value) => value }

/**
 * Runs transactions step by step in a drawn order, against one state without any isolation. The last one reads every
 * key, so that nothing stays hidden.
 */
export function interleaved(register: Register): fc.Arbitrary<readonly Event[]> {
  const step = fc.record({ key: fc.constantFrom('x', 'y'), isRead: fc.boolean() })
  const bodies = fc.array(fc.array(step, { minLength: 1, maxLength: 3 }), { minLength: 2, maxLength: 4 })
  return fc.tuple(bodies, fc.array(fc.nat(100), { minLength: 20, maxLength: 20 })).map(([transactions, draws]) => {
    const state = new Map<string, Value>()
    const done: Micro[][] = transactions.map(() => [])
    const events: Event[] = []
    let [next, element] = [0, 0]
    for (;;) {
      const open = transactions.flatMap((steps, i) => ((done[i]?.length ?? 0) < steps.length ? [i] : []))
      if (open.length === 0) break
      const i = open[(draws[next++ % draws.length] ?? 0) % open.length] as number
      const [body, steps] = [done[i] as Micro[], transactions[i] ?? []]
      if (body.length === 0) events.push({ one: body, process: i, isEnd: false })
      const { key, isRead } = steps[body.length] as (typeof steps)[number]
      if (isRead) body.push(['r', key, state.get(key) ?? null])
      else {
        state.set(key, register.apply(state.get(key) ?? null, ++element))
        body.push([register.write, key, element])
      }
      if (body.length === steps.length) events.push({ one: body, process: i, isEnd: true })
    }
    const last = ['x', 'y'].map((key): Micro => ['r', key, state.get(key) ?? null])
    events.push({ one: last, process: 99, isEnd: false }, { one: last, process: 99, isEnd: true })
    return events
  })
}

/** Whether some serial order explains what each transaction saw. If `strict`, the order must agree with real time. */
export function isSerializable(register: Register, events: readonly Event[], strict: boolean): boolean {
  const begins = new Map(events.flatMap(({ one, isEnd }, at) => (isEnd ? [] : [[one, at] as const])))
  const ends = new Map(events.flatMap(({ one, isEnd }, at) => (isEnd ? [[one, at] as const] : [])))
  const place = (left: readonly (readonly Micro[])[], state: ReadonlyMap<string, Value>): boolean =>
    left.length === 0 ||
    left.some((next) => {
      if (strict && left.some((other) => (ends.get(other) ?? 0) < (begins.get(next) ?? 0))) return false
      const after = new Map(state)
      for (const [f, key, value] of next) {
        const before = after.get(key) ?? null
        if (f !== 'r') after.set(key, register.apply(before, value as number))
        else if (JSON.stringify(before) !== JSON.stringify(value)) return false
      }
      return place(
        left.filter((other) => other !== next),
        after,
      )
    })
  return place([...begins.keys()] as (readonly Micro[])[], new Map())
}
