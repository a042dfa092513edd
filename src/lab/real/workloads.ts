/**
 * Chaos workloads.
 *
 * Registers: reads, unique writes and compare-and-sets. Keys are rotated to keep the history cheap to check.
 *
 * Lock: clients increment a counter under a naive Redis lock (SET NX PX), and sometimes pause past its TTL. An
 * increment is recorded as a compare-and-set, which it would be under mutual exclusion.
 */
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET } from '../../protocol/etcd/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { drawsOf } from '../index.ts'
import { createRedis, NotSent, type Redis } from './resp.ts'
import type { Recorder } from './recorder.ts'

export type WorkloadContext = {
  readonly recorder: Recorder
  readonly seed: number
  readonly endpoints: readonly string[]
  readonly clients: number
  isOver(): boolean
  /** Resolves when the client is not paused by a fault. */
  gate(client: number): Promise<void>
}

const TIMEOUT_MS = 1_500
const THINK_MS = 20
const AFTER_FAILURE_MS = 50
const KEYS = 5
/** A client rotates its keys after this many operations. */
const OPERATIONS_PER_KEY_SET = 60
const LOCK_MS = 150

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Runs the register workload (reads, writes, compare-and-sets). Resolves when all clients have finished. */
export async function runRegisters(context: WorkloadContext): Promise<void> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const { endpoints } = context
  const clients = Array.from({ length: context.clients }, (_, i) =>
    // Every other client is pinned to one server, so failover cannot mask that server's wrong responses.
    connectClient(world, {
      endpoints: i % 2 === 0 ? [endpoints[(i / 2) % endpoints.length] as string] : endpoints,
      timeoutMs: TIMEOUT_MS,
    }),
  )
  try {
    await Promise.all(clients.map(async (client, i) => registerClient(context, client, i)))
  } finally {
    for (const client of clients) client.close()
    world.stop()
  }
}

async function registerClient(context: WorkloadContext, client: Client, id: number): Promise<void> {
  const draws = drawsOf(context.seed, 'chaos', `client ${id}`)
  const seen = new Map<string, string | null>()
  for (let n = 0; !context.isOver(); n++) {
    await context.gate(id)
    const generation = Math.floor(n / OPERATIONS_PER_KEY_SET)
    if (n % OPERATIONS_PER_KEY_SET === 0) seen.clear()
    const key = `${draws.integer(n * 4, 2) === 0 ? 'r' : 'c'}${generation}.${draws.integer(n * 4 + 1, KEYS)}`
    const value = `${id}.${n}`
    const what = draws.integer(n * 4 + 2, 10)
    const expected = seen.get(key)
    const isCas = what >= 7 && key.startsWith('c') && expected !== undefined
    const f = what < 4 ? 'read' : isCas ? 'cas' : 'write'
    const request = f === 'read' ? null : f === 'cas' ? [expected, value] : value
    const end = context.recorder.invoke(id, f, key, request)
    try {
      if (f === 'read') {
        const kv = await client.get(utf8(key))
        const found = kv === undefined ? null : text(kv.value)
        seen.set(key, found)
        end({ type: 'ok', value: found })
      } else if (f === 'write') {
        await client.put(utf8(key), utf8(value))
        seen.set(key, value)
        end({ type: 'ok', value })
      } else {
        const swapped = await compareAndSet(client, key, expected ?? null, value)
        if (swapped) seen.set(key, value)
        else seen.delete(key)
        // Record a failed compare-and-set as a completed operation: it shows that the key held another value.
        end({ type: 'ok', value: swapped ? request : false })
      }
      await pause(draws.integer(n * 4 + 3, 2 * THINK_MS))
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      const isUnknown = error.code === 'outcome-unknown' || error.code === 'timed-out'
      end({ type: f === 'read' || !isUnknown ? 'fail' : 'info', value: request })
      await pause(AFTER_FAILURE_MS)
    }
  }
}

async function compareAndSet(client: Client, key: string, expected: string | null, value: string): Promise<boolean> {
  const compare = {
    result: COMPARE_RESULT.equal,
    key: utf8(key),
    rangeEnd: new Uint8Array(0),
    target: expected === null ? COMPARE_TARGET.version : COMPARE_TARGET.value,
    operand:
      expected === null
        ? ({ type: 'version', revision: 0 } as const)
        : ({ type: 'value', value: utf8(expected) } as const),
  }
  const none = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false }
  const { succeeded } = await client.txn({
    compare: [compare],
    success: [{ type: 'put', put: { key: utf8(key), value: utf8(value), ...none } }],
    failure: [],
  })
  return succeeded
}

const RELEASE = 'if redis.call("get",KEYS[1])==ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end'

/** Runs the Redis lock workload. Resolves when all clients have finished. */
export async function runLock(context: WorkloadContext): Promise<void> {
  await Promise.all(
    Array.from({ length: context.clients }, async (_, id) => {
      const redis = createRedis(context.endpoints[0] as string)
      try {
        await lockClient(context, redis, id)
      } finally {
        redis.close()
      }
    }),
  )
}

async function lockClient(context: WorkloadContext, redis: Redis, id: number): Promise<void> {
  const draws = drawsOf(context.seed, 'chaos', `client ${id}`)
  for (let n = 0; !context.isOver(); n++) {
    await context.gate(id)
    const token = `${id}.${n}`
    const key = `counter${Math.floor(context.recorder.nowMs() / 5_000)}`
    try {
      const got = await redis.ask(['SET', 'lock', token, 'NX', 'PX', String(LOCK_MS)], TIMEOUT_MS)
      if (got === 'OK') await increment(context, redis, id, key, draws.integer(n, 8) === 0)
      if (got === 'OK') await redis.ask(['EVAL', RELEASE, '1', 'lock', token], TIMEOUT_MS)
      await pause(draws.integer(n + 0x100000, THINK_MS))
    } catch {
      // Ignore the error: any attempted increment is already in the history, and the Redis lock will expire.
      await pause(AFTER_FAILURE_MS)
    }
  }
}

/**
 * Increments the counter with GET, then SET. With `stalls`, the client pauses in between, as in a GC pause or a VM
 * migration.
 */
async function increment(
  context: WorkloadContext,
  redis: Redis,
  id: number,
  key: string,
  stalls: boolean,
): Promise<void> {
  const before = await redis.ask(['GET', key], TIMEOUT_MS)
  if (before !== null && typeof before !== 'string') throw new Error('no answer to count from')
  const next = String(Number(before ?? 0) + 1)
  const request = [before, next]
  const end = context.recorder.invoke(id, 'cas', key, request)
  if (stalls) await pause(LOCK_MS * 2)
  await context.gate(id)
  try {
    const reply = await redis.ask(['SET', key, next], TIMEOUT_MS)
    end({ type: reply === 'OK' ? 'ok' : 'fail', value: request })
  } catch (error) {
    end({ type: error instanceof NotSent ? 'fail' : 'info', value: request })
    throw error
  }
}
