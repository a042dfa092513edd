/** Generates linearizable operation histories of any length, as input for the checker benchmark. */
import { closeSync, openSync, writeSync } from 'node:fs'

/** One client operation. `perform` applies it at its linearization point and returns the result. */
type Call = { readonly f: string; readonly key?: string; readonly asked: unknown; perform(): unknown }

const CLIENTS = 10
const BUFFERED_LINES = 5_000

/** Returns a pseudo-random integer in [0, limit), from a fixed seed. */
export type Draw = (limit: number) => number

function drawing(): Draw {
  let state = 1
  return (limit) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0
    return Math.floor((state / 2 ** 32) * limit)
  }
}

/** Writes a history of ten concurrent clients with random interleaving. */
export function writeHistory(file: string, operations: number, next: (draw: Draw, n: number) => Call): void {
  const fd = openSync(file, 'w')
  const draw = drawing()
  let lines: string[] = []
  const write = (event: Record<string, unknown>): void => {
    lines.push(JSON.stringify(event))
    if (lines.length < BUFFERED_LINES) return
    writeSync(fd, `${lines.join('\n')}\n`)
    lines = []
  }
  const open: ({ readonly call: Call; answer?: { readonly value: unknown } } | undefined)[] = []
  for (let [begun, ended] = [0, 0]; ended < operations;) {
    const process = draw(CLIENTS)
    const one = open[process]
    if (one === undefined) {
      if (begun === operations) continue
      const call = next(draw, ++begun)
      open[process] = { call }
      write({ process, type: 'invoke', f: call.f, key: call.key, value: call.asked })
    } else if (one.answer === undefined) one.answer = { value: one.call.perform() }
    else {
      write({ process, type: 'ok', f: one.call.f, key: one.call.key, value: one.answer.value })
      open[process] = undefined
      ended++
    }
  }
  writeSync(fd, `${lines.join('\n')}\n`)
  closeSync(fd)
}

/** Generates operations on a map of registers: half reads, half writes of unique values. */
export function registers(keys: number): (draw: Draw, n: number) => Call {
  const state = new Map<string, number>()
  return (draw, n) => {
    const key = `k${draw(keys)}`
    if (draw(2) === 0) return { f: 'read', key, asked: null, perform: () => state.get(key) ?? null }
    return {
      f: 'write',
      key,
      asked: n,
      perform() {
        state.set(key, n)
        return n
      },
    }
  }
}

/** The number of keys in use at once, and the number of writes after which a key is retired. */
const BUSY_KEYS = 10
const WRITES_PER_KEY = 32

/** Makes transactions of one to four steps, on lists (`append`) or registers (`w`). */
export function transactions(write: 'append' | 'w'): (draw: Draw, n: number) => Call {
  const state = new Map<number, number | readonly number[]>()
  const written = new Map<number, number>()
  let [lowest, element] = [0, 0]
  const chooseKey = (draw: Draw): number => {
    const key = lowest + draw(BUSY_KEYS)
    if ((written.get(key) ?? 0) < WRITES_PER_KEY) return key
    lowest++
    return lowest + BUSY_KEYS - 1
  }
  return (draw) => {
    const asked = Array.from({ length: 1 + draw(4) }, () => {
      const key = chooseKey(draw)
      if (draw(2) === 0) return ['r', key, null] as const
      written.set(key, (written.get(key) ?? 0) + 1)
      return [write, key, ++element] as const
    })
    return {
      f: 'txn',
      asked,
      perform: () =>
        asked.map(([f, key, value]) => {
          if (value === null) return [f, key, state.get(key) ?? null]
          const before = state.get(key)
          state.set(key, write === 'w' ? value : [...(Array.isArray(before) ? (before as number[]) : []), value])
          return [f, key, value]
        }),
    }
  }
}
