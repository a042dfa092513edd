/**
 * Distributed lock scenario: workers contend for a lock under faults; the holder is sometimes partitioned past its
 * lease TTL, and its writes may be delayed. The lock guards:
 *
 * - an unfenced external resource, whose out-of-order writes are only counted, to show that a lock alone is unsafe;
 * - a key, written by transactions conditional on holding the lock.
 *
 * Fencing tokens must be unique, the key's writes must be in token order and come from the head of the wait queue, and
 * after healing every worker must get the lock. Source: Kleppmann, "How to do distributed locking" (2016).
 */
import { SkeinError, strictText } from '../../platform/base/index.ts'
import { codecs, connectClient, type Client } from '../../client/index.ts'
import { type Draws, drawsOf } from '../sim/keyed-random.ts'
import type { Fault } from '../faults/fault.ts'
import {
  type FencedWrite,
  type Hold,
  checkOrder,
  checkTokens,
  checkTurns,
  type LineChange,
  problemsOf,
} from '../checkers/index.ts'
import { runCase, type ScenarioHooks, several, type Stage } from '../run-case.ts'
import { type Case, drawCase, type Scenario } from '../scenario.ts'

const TTL_SECONDS = 2
const CONTENDED = 'lock'
const GUARDED_KEY = 'guarded'
/** Key range of the lock's wait queue, including the holder. */
const WAIT_QUEUE = `${CONTENDED}/`
const WAIT_QUEUE_END = `${CONTENDED}0`
/** Maximum delay of a write made under the lock; longer than the lease TTL. */
const MAX_WRITE_DELAY_MS = 12_000
const SETTLE_MS = 30_000

/** Changes to the lock's wait queue and writes to the guarded key, in revision order. */
type StoreHistory = { readonly line: readonly LineChange[]; readonly writes: readonly FencedWrite[] }

type State = {
  readonly stage: Stage
  holds: number
  losses: number
  /** The latest worker to acquire the lock, for as long as it believes it holds it. */
  holder: string | undefined
  overlaps: number
  readonly hadBy: Hold[]
  /** Highest fencing token that the external resource has seen. */
  newest: number
}

/**
 * The lock scenario. Its statistics count lock losses signalled to holders (`losses`), writes to the guarded key
 * (`fenced`), and stale-token writes to the external resource, which fencing would have rejected (`overlaps`).
 */
export const LOCK: Scenario = {
  name: 'lock',
  summary: 'three servers, workers that lose a lock and still write: the check of fencing tokens rejects those writes',
  draw: (seed, changes) =>
    withHolderPartitions(drawCase(seed, { servers: 3, clients: 3, durationMs: 12_000, ...changes })),
  run: async (given, runOptions) =>
    runCase(given, runOptions, { electionTimeoutMs: 300 }, (stage) => startLocks(stage, given.workload.clients)),
}

/** The lock workload. Its checker reads the space's whole history. */
export function startLocks(stage: Stage, clients: number): ScenarioHooks {
  const state: State = {
    stage,
    holder: undefined,
    holds: 0,
    losses: 0,
    overlaps: 0,
    newest: 0,
    hadBy: [],
  }
  let history: StoreHistory = { line: [], writes: [] }
  const workers = several(clients, 'worker', async (name, i) =>
    work(name, drawsOf(stage.seed, 'worker', String(i)), state),
  )
  return {
    clients: workers,
    holder: () => state.holder,
    afterHealMs: 3_000,
    async settle() {
      await settle(Object.keys(workers), state)
      history = await historyOf(state)
    },
    check() {
      const { holds, losses, overlaps, hadBy } = state
      const tally = { losses, overlaps, fenced: history.writes.length }
      return { answered: holds, tally, problems: checkLock(hadBy, history) }
    },
  }
}

/** Checks the holders' fencing tokens, and the guarded writes against the wait queue. */
export function checkLock(hadBy: readonly Hold[], { line, writes }: StoreHistory): readonly string[] {
  const tokens = writes.map(({ token }) => token)
  return [
    ...problemsOf(checkTokens(hadBy)),
    ...problemsOf(checkOrder('the key of the store', tokens)),
    ...problemsOf(checkTurns(line, writes)),
  ]
}

/** Adds faults that partition the lock holder for longer than its lease TTL. */
function withHolderPartitions(drawn: Case): Case {
  const { seed, plan, workload } = drawn
  const draws = drawsOf(seed, 'cut', 'holder')
  const faults: Fault[] = [...plan]
  let item = 0
  for (let atMs = 2_500; ;) {
    atMs += Math.round(draws.fraction(item++) * 1_500)
    if (atMs >= workload.durationMs) break
    const untilMs = atMs + Math.round(2_500 + draws.fraction(item++) * 3_000)
    const otherwise = draws.integer(item++, workload.clients)
    faults.push({ kind: 'cut-client', atMs, untilMs, params: { client: 'holder', otherwise } })
    atMs = untilMs
  }
  return { ...drawn, plan: faults.sort((a, b) => a.atMs - b.atMs) }
}

function connect({ simulation, cluster, access }: Stage, name: string): Client {
  return connectClient(simulation.process(name).world, { ...access, endpoints: cluster.endpoints, timeoutMs: 3_000 })
}

async function work(name: string, draws: Draws, state: State): Promise<void> {
  const { stage } = state
  const { simulation } = stage
  const client = connect(stage, name)
  const view = client.with({ codec: codecs.text })
  for (let n = 1; stage.running; n++) {
    const item = n * 64
    await simulation.sleep(draws.fraction(item + 40) * 200)
    if (!stage.does(name, n)) continue
    try {
      const lock = await client.lock(CONTENDED, { ttlSeconds: TTL_SECONDS, timeoutMs: 10_000 })
      state.holds++
      state.hadBy.push({ holder: name, token: lock.token })
      state.holder = name
      let isReleased = false
      try {
        const writes = 2 + draws.integer(item, 3)
        for (let i = 1; i <= writes && !lock.signal.aborted; i++) {
          // Delay most writes after the first, so that the lock can be lost while one is in flight.
          const isLate = i > 1 && draws.fraction(item + i) < 0.7
          await simulation.sleep(isLate ? draws.fraction(item + 10 + i) * MAX_WRITE_DELAY_MS : 5)
          if (lock.token < state.newest) state.overlaps++
          state.newest = Math.max(state.newest, lock.token)
          const write = view.op.put(GUARDED_KEY, String(lock.token))
          if (i < writes || n % 2 === 0) await client.txn().if(lock.held).do(write).commit()
          else {
            if (lock.signal.aborted) state.losses++
            isReleased = true
            await lock.releaseWith([write])
          }
        }
      } finally {
        if (state.holder === name) state.holder = undefined
        if (lock.signal.aborted && !isReleased) state.losses++
        await lock.release()
      }
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      await simulation.sleep(50)
    }
  }
  client.close()
}

/** Checks that after healing every worker acquires the lock: a dead holder keeps it for one lease TTL at most. */
async function settle(names: readonly string[], { stage }: State): Promise<void> {
  await Promise.all(
    names.map(async (name) => {
      const client = connect(stage, name)
      try {
        const lock = await client.lock(CONTENDED, { ttlSeconds: TTL_SECONDS, timeoutMs: SETTLE_MS })
        await lock.release()
      } catch (error) {
        const why = error instanceof Error ? error.message : String(error)
        stage.problems.push(`alive: ${name} does not acquire the lock after all faults were healed: ${why}`)
      }
      client.close()
    }),
  )
}

/** Reads the wait queue's changes and the guarded writes from the MVCC history, up to the last write. */
async function historyOf({ stage }: State): Promise<StoreHistory> {
  const client = connect(stage, 'historian')
  const last = (await client.get(GUARDED_KEY))?.modRevision
  const line: LineChange[] = []
  const writes: FencedWrite[] = []
  if (last === undefined) return { line, writes }
  // One watch covers both the guarded key and the lock's wait queue, so that it can stop at the last guarded write.
  for await (const { revision, events } of client.watch({
    key: GUARDED_KEY,
    rangeEnd: WAIT_QUEUE_END,
    startRevision: 1,
  })) {
    for (const { type, kv } of events) {
      const key = strictText(kv.key) ?? ''
      if (key === GUARDED_KEY) writes.push({ revision: kv.modRevision, token: Number(strictText(kv.value)) })
      // Ignore other keys in the watched range, which client faults such as `stolen-sessions` wrote.
      else if (key.startsWith(WAIT_QUEUE)) line.push({ revision: kv.modRevision, key, isThere: type === 'put' })
    }
    if (revision >= last) break
  }
  client.close()
  return { line, writes }
}
