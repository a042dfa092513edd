/** The workload of the sharded kill test: writers, readers, a full scan and a watch of all keys. */
import { SkeinError } from '../../src/platform/base/index.ts'
import { type Client, connectClient, type ShardedSpace } from '../../src/client/index.ts'
import { drawsOf } from '../../src/lab/index.ts'
import type { World } from '../../src/platform/world/index.ts'
import type { Outcome, Observed, ShardedChecker } from './kills-sharded-checker.ts'
import { pause } from '../support/processes.testkit.ts'

export const SPACE = 'users'
/** The number of partition keys. A shard can be split between any two. */
export const PARTITIONS = 100
export const partitionOf = (number: number): string => `${String(number).padStart(2, '0')}/`

const WRITERS = 6
const READERS = 2
const WRITE_PAUSE_MS = 15
const READ_PAUSE_MS = 40
const SCAN_PAUSE_MS = 500
/** A writer switches to a new key after at most this many writes. */
const MAX_WRITES_PER_KEY = 12
const DELETED_SHARE = 0.3
/** The watch is closed after this many batches, and resumed from its token. */
const BATCHES_PER_WATCH = 300
const REFUSED_PAUSE_MS = 50
/** Error codes after which a write's outcome is unknown. */
const UNCERTAIN: ReadonlySet<string> = new Set(['timed-out', 'outcome-unknown'])

export interface ShardedLoad {
  readonly client: Client
  readonly scans: number
  readonly events: number
  /** Stops all clients except the watch. */
  stop(): Promise<void>
  /** Runs one more full scan. */
  scan(): Promise<void>
  close(): void
}

type Members = { readonly world: World; readonly endpoints: readonly string[]; readonly seed: number }

/** Creates the space, and resolves once all clients are running. */
export async function startShardedLoad(
  { world, endpoints, seed }: Members,
  checker: ShardedChecker,
): Promise<ShardedLoad> {
  const clients: Client[] = []
  const state = { running: true, watching: true, scans: 0, events: 0 }
  const connect = (first: number): Client => {
    const at = first % endpoints.length
    const client = connectClient(world, { endpoints: [...endpoints.slice(at), ...endpoints.slice(0, at)] })
    clients.push(client)
    return client
  }
  const usersOf = (first: number): ShardedSpace => connect(first).space(SPACE, { kind: 'sharded' })

  const write = async (number: number): Promise<void> => {
    const users = usersOf(number)
    const draws = drawsOf(seed, 'wide writer', String(number))
    for (let round = 1; state.running; round++) {
      const key = `${partitionOf(draws.integer(4 * round, PARTITIONS))}${number}-${round}`
      const isDeleted = draws.fraction(4 * round + 1) < DELETED_SHARE
      const last = 2 + draws.integer(4 * round + 2, MAX_WRITES_PER_KEY - 1)
      for (let n = 1; n <= last && state.running; n++) {
        const value = isDeleted && n === last ? undefined : `${key} for the time ${n}`
        const outcome = await outcomeOf(
          value === undefined ? users.delete(key) : users.put(key, value),
          checker.write(key, value),
        )
        if (outcome === 'unknown' || value === undefined) break
        await pause(outcome === 'refused' ? REFUSED_PAUSE_MS : draws.fraction(n) * WRITE_PAUSE_MS)
      }
    }
  }

  const read = async (number: number): Promise<void> => {
    const users = usersOf(number + 1)
    const draws = drawsOf(seed, 'wide reader', String(number))
    for (let n = 1; state.running; n++) {
      const keys = checker.keys()
      // Read recent keys, because they are the ones being written.
      const key = keys[Math.max(0, keys.length - 1 - draws.integer(2 * n, 2 * WRITERS))]
      if (key !== undefined) {
        const seen = checker.read(`reader ${number}`, key)
        await answered(async () => seen(await users.get(key)))
      }
      await pause(draws.fraction(2 * n + 1) * READ_PAUSE_MS)
    }
  }

  const scanner = usersOf(2)
  const scanOnce = async (timeoutMs?: number): Promise<void> => {
    const asked = new Map(checker.keys().map((key) => [key, checker.read('a scan', key)]))
    const found = new Map<string, Observed>()
    let before = ''
    for await (const { key, version, value } of scanner.scan(timeoutMs === undefined ? {} : { timeoutMs })) {
      if (key <= before) checker.report(`scan: it read ${key} after ${before}`)
      before = key
      found.set(key, { version, value })
    }
    for (const [key, seen] of asked) seen(found.get(key))
    state.scans++
  }
  const scan = async (): Promise<void> => {
    while (state.running) {
      await answered(scanOnce)
      await pause(SCAN_PAUSE_MS)
    }
  }

  let token: string | undefined
  const watchOnce = async (users: ShardedSpace, onEstablished: () => void): Promise<void> => {
    if (token === undefined && state.events > 0) checker.watchesAnew()
    const watch = users.watch(token === undefined ? {} : { after: token })
    watch.started.then(onEstablished, () => undefined)
    let batches = 0
    for await (const { events } of watch) {
      for (const { type, entry } of events) checker.watched(entry.key, type === 'delete' ? undefined : entry)
      state.events += events.length
      ;({ token } = watch)
      if (!state.watching || (++batches >= BATCHES_PER_WATCH && token !== undefined)) return
    }
  }
  const watch = async (onEstablished: () => void): Promise<void> => {
    const users = usersOf(3)
    while (state.watching) {
      try {
        await watchOnce(users, onEstablished)
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        if (error.code === 'compacted') {
          // A parent shard deletes the moved keys ten minutes after a split, and a slow machine may fall that far
          // behind.
          token = undefined
        } else if (!error.retryable) checker.report(`watch: it ended with ${error.code}: ${error.message}`)
        await pause(REFUSED_PAUSE_MS)
      }
    }
  }

  const client = connect(0)
  await client.spaces.createSharded(SPACE, { timeoutMs: 60_000 })
  let watching: Promise<void> | undefined
  await new Promise<void>((resolve, reject) => {
    watching = watch(resolve)
    watching.catch(reject)
  })
  const working = [
    ...Array.from({ length: WRITERS }, (_, i) => write(i)),
    ...Array.from({ length: READERS }, (_, i) => read(i)),
    scan(),
  ]
  return {
    client,
    get scans() {
      return state.scans
    },
    get events() {
      return state.events
    },
    async stop() {
      state.running = false
      await Promise.all(working)
    },
    scan: async () => scanOnce(60_000),
    close() {
      state.running = false
      state.watching = false
      for (const one of clients) one.close()
    },
  }
}

async function outcomeOf(write: Promise<unknown>, note: (outcome: Outcome) => void): Promise<Outcome> {
  let outcome: Outcome = 'done'
  try {
    await write
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    outcome = UNCERTAIN.has(error.code) ? 'unknown' : 'refused'
  }
  note(outcome)
  return outcome
}

/** Ignores a failed read, which proves nothing. */
async function answered(read: () => Promise<void>): Promise<void> {
  try {
    await read()
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
  }
}
