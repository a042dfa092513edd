/** Crashes `skein follow finish`, its watchdog or a server at a chosen step, and checks the resulting state. */
import assert from 'node:assert/strict'
import type { Simulation } from '../../lab/index.ts'
import { codeOf, makePair, type Pair } from './follow.testkit.ts'
import { startFollowing, follow } from '../../ops/follow/follower.ts'
import { runWatchdog } from '../../ops/follow/watchdog.ts'
import { retry, MAX_WRITE_BLOCK_MS, type MigrationClusters } from '../../ops/follow/phases.ts'
import { cutOver } from '../../ops/node/follow/cutover.ts'
import { withWritesBlocked, type Watchdog } from '../../ops/follow/block-writes.ts'

export type Victim = 'finish' | 'guard' | 'etcd' | 'skein'
const DOWN_MS = 700
const STANDS_MS = 5_000
/** After this delay a request has arrived, but its response has not. */
const ARRIVES_MS = 1.5

let processes = 0

export const makeStoppable = async (simulation: Simulation): Promise<Pair> =>
  makePair(simulation, 1, async (etcd) => {
    for (let i = 0; i < 5; i++) await etcd.put(`key/${i}`, 'x')
    await etcd.put('with-lease', 'x', { lease: await etcd.grantLease(600, { keepAlive: false }) })
  })

/** Wraps both clients to await `before` ahead of each call, and `onStep` once it is sent. */
function watched(
  clusters: MigrationClusters,
  before: () => Promise<void>,
  onStep: () => Promise<void>,
): MigrationClusters {
  const around = <T extends object>(target: T): T =>
    new Proxy(target, {
      get(from, name, receiver) {
        const value: unknown = Reflect.get(from, name, receiver)
        if (name === 'maintenance' || name === 'users') return around(value as object)
        if (typeof value !== 'function' || name === 'watch' || name === 'close') return value
        return async (...words: readonly unknown[]): Promise<unknown> => {
          await before()
          const response = (value as (...all: readonly unknown[]) => unknown).apply(from, [...words])
          await onStep()
          return response
        }
      },
    })
  return { ...clusters, etcd: around(clusters.etcd), skein: around(clusters.skein) }
}

export type Killing = {
  /** The index of the call at which the victims are killed. */
  readonly at: number
  readonly victims: readonly Victim[]
  /** Whether that call takes effect, so that only its response is lost. */
  readonly arrives: boolean
  /** Whether `finish` stalls before that call for longer than the watchdog's deadline. */
  readonly stands: boolean
}

export type Ended = {
  /** The error code of `finish`, `ended`, or `undisturbed` if it completed before the chosen call. */
  readonly how: string
  /** Whether the cluster serves clients. */
  readonly isOpen: boolean
}

/** Writes a key, runs the cutover with a crash at step `at`, and checks that exactly one side accepts writes. */
export async function endAt(
  simulation: Simulation,
  pair: Pair,
  { at, victims, arrives, stands }: Killing,
): Promise<Ended> {
  const number = ++processes
  const [finisher, watcher] = [`finisher${number}`, `guard${number}`]
  const client = pair.connect(`client${number}`, pair.old.endpoints)
  const written = await client.put('last', `${number}`)
  const restarts: Promise<void>[] = []
  let tellGone: () => void = () => undefined
  const gone = new Promise<void>((resolve) => (tellGone = resolve))
  const guarding: Promise<unknown>[] = []
  const kill = (victim: Victim): void => {
    if (victim === 'finish') {
      simulation.process(finisher).crash({ silent: false })
      tellGone()
    } else if (victim === 'guard') simulation.process(watcher).crash({ silent: false })
    else if (victim === 'skein') restarts.push(pair.crash(0, DOWN_MS))
    else {
      const [server] = pair.old.servers
      server?.crash({ silent: false })
      restarts.push(simulation.sleep(DOWN_MS).then(() => server?.start()))
    }
  }
  let steps = 0
  let tellKilled: () => void = () => undefined
  const killed = new Promise<'killed'>((resolve) => (tellKilled = () => resolve('killed')))
  const before = async (): Promise<void> => {
    if (stands && steps === at) await simulation.sleep(MAX_WRITE_BLOCK_MS + STANDS_MS)
  }
  const clusters = watched(pair.sides(finisher), before, async () => {
    if (steps++ === at) {
      if (arrives) await simulation.sleep(ARRIVES_MS)
      for (const victim of victims) kill(victim)
    }
    if (steps <= at || !victims.includes('finish')) return undefined
    tellKilled()
    // A killed process never continues.
    return new Promise<void>(() => undefined)
  })
  const startGuard = async (): Promise<Watchdog> => {
    const endMs = simulation.nowMs + MAX_WRITE_BLOCK_MS
    const process = simulation.process(watcher)
    guarding.push(runWatchdog(pair.sides(watcher), gone))
    return {
      abortReason: () => (!process.running ? 'the guard has ended' : simulation.nowMs > endMs ? 'too late' : undefined),
      async end() {
        tellGone()
        if (process.running) await guarding[0]
      },
    }
  }
  const finish = async (): Promise<'ended'> => {
    const known = await startFollowing(clusters)
    await follow(clusters, ({ revision, etcd }) => revision >= etcd)
    const [there, here] = [pair.old.endpoints[0] as string, pair.endpoints[0] as string]
    await withWritesBlocked(clusters, startGuard, known, async (of, from) =>
      cutOver(of, { client: of.etcd, endpoints: [there] }, { client: of.skein, endpoints: [here] }, from),
    )
    return 'ended'
  }
  const how = await Promise.race([finish().catch((error: { readonly code: string }) => error.code), killed])
  await Promise.all(restarts)
  if (simulation.process(watcher).running) await Promise.all(guarding)
  const healer = pair.sides(`healer${number}`)
  // A restarted follower cleans up after a dead `finish` and watchdog.
  const state = await retry(healer, async () => healer.skein.maintenance.follow({ type: 'look' }))
  if (state.phase !== 'open') await retry(healer, async () => startFollowing(healer))
  // Wait until the etcd is up again, or it would seem to reject writes.
  const there = await retry(healer, async () => client.get('last'))

  const isOpen = (await codeOf(healer.skein.put('mine', 'x', { timeoutMs: 5_000 }))) === 'done'
  const takesWrites = (await codeOf(client.put('theirs', 'x', { timeoutMs: 5_000 }))) === 'done'
  assert.equal(
    isOpen,
    !takesWrites,
    `step ${at}, ${victims.join(' and ')} killed, ${how}: open ${isOpen}, etcd ${takesWrites}`,
  )
  assert.ok(isOpen || steps > at, `finish has failed although nobody was killed: ${how}`)
  if (isOpen) {
    assert.equal(there?.modRevision, written.revision)
    assert.deepEqual(await healer.skein.get('last'), there)
  }
  for (const side of [client, healer.etcd, healer.skein]) side.close()
  return { how: steps <= at ? 'undisturbed' : how, isOpen }
}
