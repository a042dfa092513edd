/** Types and helpers for the rows of `npm run bench -- operations`. */
import { readFileSync } from 'node:fs'
import type { Client } from '../../src/client/index.ts'
import type { EmbeddedServer, StartOptions } from '../../src/index.ts'
import { PUT_DEFAULTS, type RequestOp } from '../../src/protocol/etcd/index.ts'
import type { Cluster } from '../cluster.ts'

export type Figure = {
  readonly what: string
  readonly value: number
  /** The number of decimal places. The default is 0. */
  readonly digits?: number
  /** The target: Skein must stay below this value. */
  readonly below?: number
}

/** A row's environment. Everything started through it is cleaned up afterwards, even on failure. */
export type Bench = {
  /** `more` are extra server flags, for Skein-only rows. */
  readonly start: (count: number, more?: readonly string[]) => Promise<Cluster>
  /** Starts a Skein server in this process. */
  readonly embed: (options: StartOptions) => Promise<EmbeddedServer>
  readonly connect: (cluster: Pick<Cluster, 'endpoints'>) => Client
  /** A temporary directory. */
  readonly directory: string
  /** Smoke test: the row runs with at most a tenth of its load and duration. */
  readonly isSmoke: boolean
}

export type Row = {
  readonly name: string
  /** The row's description in the report. */
  readonly about: string
  /** The row fails after this time. */
  readonly limitSeconds: number
  /** False if etcd lacks the feature. */
  readonly hasPeer: boolean
  readonly measure: (bench: Bench) => Promise<readonly Figure[]>
}

export const VALUE: string = 'v'.repeat(100)
const PUTS_PER_TXN = 128
const LOADERS = 16

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms))
}

/** Retries an idempotent call for up to a minute, while servers start or elect a leader. */
export async function untilSuccess<T>(call: () => Promise<T>): Promise<T> {
  const endMs = performance.now() + 60_000
  for (;;) {
    try {
      return await call()
    } catch (error) {
      if (performance.now() > endMs) throw error
      await pause(10)
    }
  }
}

/** Runs `work` for the indexes 0 to `count - 1` in order, with concurrency `width`. */
export async function inParallel(
  count: number,
  width: number,
  work: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0
  const one = async (): Promise<void> => {
    while (next < count) await work(next++)
  }
  await Promise.all(Array.from({ length: width }, one))
}

/** The n-th key that `load` writes. Keys sort in numeric order. */
export function keyOf(number: number): string {
  return `load/${String(number).padStart(10, '0')}`
}

/** Writes `keys` pairs under `load/`, each of them `versions` times. */
export async function load(client: Client, keys: number, value: string = VALUE, versions: number = 1): Promise<void> {
  const [encoder, bytes] = [new TextEncoder(), new TextEncoder().encode(value)]
  const perRound = Math.ceil(keys / PUTS_PER_TXN)
  await inParallel(perRound * versions, LOADERS, (txn) => {
    const success: RequestOp[] = []
    const from = (txn % perRound) * PUTS_PER_TXN
    for (let k = from; k < Math.min(keys, from + PUTS_PER_TXN); k++) {
      const key = encoder.encode(keyOf(k))
      success.push({ type: 'put', put: { ...PUT_DEFAULTS, key, value: bytes } })
    }
    return again(() => client.txn({ compare: [], success, failure: [] }, { timeoutMs: 60_000 }))
  })
}

/** Retries a write, which may time out on a busy machine. Use only for idempotent writes. */
async function again(write: () => Promise<unknown>): Promise<unknown> {
  for (let tries = 1; ; tries++) {
    try {
      return await write()
    } catch (error) {
      if (tries === 5) throw error
    }
  }
}

/** A process's current (`VmRSS`) or peak (`VmHWM`) resident memory, in MiB. */
export function memoryMib(pid: number, field: 'VmRSS' | 'VmHWM' | 'RssAnon' = 'VmRSS'): number {
  const [, kib] = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? []
  return Number(kib) / 1024
}

/** The index of the server that leads `space`, or `default` if none is given. */
export async function leaderOf(
  cluster: Pick<Cluster, 'name' | 'endpoints'>,
  client: Client,
  space?: string,
): Promise<number> {
  for (let tries = 0; tries < 100; tries++) {
    const leader = space && (await client.spaces.list()).find(({ name }) => name === space)?.leader
    for (const [i, endpoint] of cluster.endpoints.entries()) {
      const status = await client.status(endpoint).catch(() => undefined)
      const own = status?.header?.memberId
      if (own !== undefined && own !== 0n && own === (space === undefined ? status?.leader : leader)) return i
    }
    await pause(100)
  }
  throw new Error(`${cluster.name} has no leader`)
}

export function medianOf(figures: readonly number[]): number {
  const sorted = figures.toSorted((a, b) => a - b)
  return quantile(sorted, 0.5)
}

export function quantile(sorted: readonly number[], part: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * part))] ?? Number.NaN
}
