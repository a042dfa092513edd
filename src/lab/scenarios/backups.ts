/**
 * Backup scenario: two machines back up a cluster, a third prunes and a fourth restores, all concurrently. Commands are
 * killed or paused at random, servers restart, and an application changes objects. Every listed snapshot must be intact
 * and contain each object that existed when it began (`restored`).
 *
 * Locks and pins last minutes, so this scenario runs its own simulation, with infrequent heartbeats.
 */
import type { BackupContext, SpaceSource } from '../../ops/backup/index.ts'
import { prune, listSnapshots, readManifest, restoreObjects, saveCluster } from '../../ops/backup/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { connectClient, connectObjectBackup, type Client, type ObjectBackupCalls } from '../../client/index.ts'
import { createSimCluster, type SimCluster } from '../cluster.ts'
import { unexpectedCrashes, describeAbortedRun } from '../problems.ts'
import type { Scenario } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { simulationOf, type Simulation } from '../sim/simulation.ts'
import { savedBucket, type SavedBucket } from './backup-objects.ts'
import { BackupStore, type CallerLife, untilRunnable, WELL } from './backup-target.ts'

const MINUTE_MS = 60_000
const DURATION_MS = 15 * MINUTE_MS
/** Retention of backup snapshots. */
const KEEP_MS = 4 * MINUTE_MS
const ELECTION_TIMEOUT_MS = 10_000
const TIMEOUT_MS = 30_000
/** Upper bound on the duration of an unobstructed backup command. */
const MAX_COMMAND_MS = 60 * MINUTE_MS
const MAX_EVENTS = 10_000_000
const BUCKET = 'photos'
/** For every other seed. Early sweeps free packs whose grace period expires within the run. */
const PACKING = { packFromBytes: 0, packBytes: 1_600, sweepMs: MINUTE_MS } as const

type State = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly store: BackupStore
  readonly files: SavedBucket
  /** When each backup asked the cluster to pin its objects. */
  readonly heldMs: Map<string, number>
  readonly draw: (purpose: string) => number
  readonly problems: string[]
  readonly tally: { saved: number; forgotten: number; restored: number; killed: number; restarts: number }
}
type Machine = { readonly context: BackupContext; readonly calls: ObjectBackupCalls; readonly client: Client }

/** Sets up a machine that runs one backup command, killed or paused as `life` says. */
function machine({ simulation, cluster, store, draw, heldMs }: State, name: string, faults: CallerLife): Machine {
  const { world } = simulation.process(name)
  const options = { endpoints: cluster.endpoints, timeoutMs: TIMEOUT_MS }
  const calls = connectObjectBackup(world, options)
  const clock = { ...world.clock, wallMs: () => simulation.nowMs, monotonicMs: () => simulation.nowMs }
  const own = { ...world, clock }
  const gated =
    <A extends readonly unknown[], R>(call: (...given: A) => Promise<R>) =>
    async (...given: A): Promise<R> => {
      await untilRunnable(simulation, faults)
      const result = await call(...given)
      await untilRunnable(simulation, faults)
      return result
    }
  return {
    context: { world: own, target: store.target(own, faults, () => 1 + draw(name) * 300) },
    client: connectClient(world, options),
    calls: {
      ...calls,
      hold: gated(async (id, act) => {
        if (act === 'begin') heldMs.set(name, simulation.nowMs)
        return calls.hold(id, act)
      }),
      readBlob: gated((range) => calls.readBlob(range)),
    },
  }
}

/**
 * A backup source for the `default` space, slowed like a large space so that objects change between the backup's two
 * object listings.
 */
function slowly({ simulation, draw }: State, kind: string, client: Client): ReadonlyMap<string, SpaceSource> {
  const source: SpaceSource = {
    async minRevision() {
      await simulation.sleep(draw(kind) * MINUTE_MS)
      return 0
    },
    async *chunks() {
      for await (const { bytes } of client.maintenance.snapshot()) yield bytes
    },
    servers: async () => Promise.resolve([]),
  }
  return new Map([['default', source]])
}

/**
 * Repeatedly runs a backup or prune command, each time on a new machine so that nothing of a killed command keeps
 * running.
 */
async function repeat(state: State, kind: 'one' | 'two' | 'forget'): Promise<void> {
  const { simulation, draw, tally } = state
  for (let run = 0; simulation.nowMs < DURATION_MS; run++) {
    const name = `${kind}-${run}`
    const startMs = simulation.nowMs
    const endMs = startMs + draw(kind) ** 2 * MINUTE_MS
    const faultDraw = draw(kind)
    const faults = {
      killedMs: faultDraw < 0.35 ? endMs : Number.POSITIVE_INFINITY,
      pausedMs: faultDraw > 0.7 ? ([endMs, endMs + draw(kind) * 6 * MINUTE_MS] as const) : WELL.pausedMs,
    }
    const { context, calls, client } = machine(state, name, faults)
    const work =
      kind === 'forget'
        ? prune(context, { beforeMs: startMs - KEEP_MS, owner: name })
        : saveCluster(context, { cluster: 'c', spaces: slowly(state, kind, client), files: calls, owner: name })
    const ended = work.then(
      () => (kind === 'forget' ? tally.forgotten++ : tally.saved++),
      (error: unknown) => {
        if (!(error instanceof SkeinError)) throw error
      },
    )
    const killed = simulation.sleep(faults.killedMs - startMs + 1_000).then(() => tally.killed++)
    await (faults.killedMs === Number.POSITIVE_INFINITY ? ended : Promise.race([ended, killed]))
    await simulation.sleep(draw(kind) * MINUTE_MS)
  }
}

/** Restores a snapshot into an empty bucket and compares it with the expected objects. */
async function checkRestore(state: State, snapshot: string, name: string): Promise<void> {
  const { files, heldMs, tally, problems } = state
  const { context, calls, client } = machine(state, name, WELL)
  const found: string[] = []
  try {
    const { files: saved, beganMs, owner } = await readManifest(context, snapshot)
    if (saved === undefined) found.push('it has no files')
    else {
      await client.buckets.create(name)
      const { damaged } = await restoreObjects(context, calls, saved, { start: `${BUCKET}/`, to: name })
      found.push(...damaged.map((one) => `${one.name} is damaged: ${one.reason}`))
      found.push(...(await files.compare(name, heldMs.get(owner) ?? 0, beganMs)))
    }
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    found.push(`${error.code}: ${error.message}`)
  }
  // Report restore problems only if the backup snapshot is still listed: it may have been pruned meanwhile.
  if ((await listSnapshots(context)).includes(snapshot)) {
    tally.restored++
    problems.push(...found.map((problem) => `restored: ${snapshot}: ${problem}`))
  }
  client.close()
  calls.close()
}

async function restoreNowAndThen(state: State): Promise<void> {
  const { simulation, draw } = state
  for (let run = 0; simulation.nowMs < DURATION_MS; run++) {
    await simulation.sleep((2 + draw('restore') * 5) * MINUTE_MS)
    const { context } = machine(state, `look-${run}`, WELL)
    const snapshots = await listSnapshots(context)
    const snapshot = snapshots[Math.floor(draw('restore') * snapshots.length)]
    if (snapshot !== undefined) await checkRestore(state, snapshot, `meanwhile-${run}`)
  }
}

/** Restarts one server at a time. */
async function restartServers({ simulation, cluster, draw, tally }: State): Promise<void> {
  while (simulation.nowMs < DURATION_MS) {
    await simulation.sleep((1 + draw('trouble') * 4) * MINUTE_MS)
    const server = cluster.servers[Math.floor(draw('trouble') * cluster.servers.length)]
    tally.restarts++
    if (draw('trouble') < 0.5) server?.crash()
    else server?.stop()
    await simulation.sleep(draw('trouble') * MINUTE_MS)
    server?.start()
  }
}

/** For a run in which every backup was killed, or paused until it lost its lock. */
async function saveUndisturbed(state: State): Promise<void> {
  const owner = 'undisturbed'
  const { context, calls, client } = machine(state, owner, WELL)
  await saveCluster(context, { cluster: 'c', spaces: slowly(state, owner, client), files: calls, owner })
  state.tally.saved++
}

async function play(state: Omit<State, 'files'>): Promise<void> {
  const { simulation, cluster, draw, problems } = state
  while (cluster.leader() === undefined || cluster.servers.some(({ up }) => !up)) await simulation.sleep(1_000)
  const options = { endpoints: cluster.endpoints, timeoutMs: TIMEOUT_MS }
  const client = connectClient(simulation.process('first').world, options)
  await client.buckets.create(BUCKET)
  const signer = await client.accessKeys.create()
  client.close()
  const files = savedBucket(BUCKET, { simulation, cluster, signer, draw: () => draw('application') })
  const whole = { ...state, files }
  await Promise.all([
    files.use(DURATION_MS),
    repeat(whole, 'one'),
    repeat(whole, 'two'),
    repeat(whole, 'forget'),
    restoreNowAndThen(whole),
    restartServers(whole),
  ])
  if (state.tally.saved === 0) await saveUndisturbed(whole)
  const snapshots = await listSnapshots(machine(whole, 'last', WELL).context)
  if (snapshots.length === 0 && state.tally.saved > 0) problems.push('restored: all snapshots are gone')
  for (const snapshot of snapshots) await checkRestore(whole, snapshot, `last-${snapshot.toLowerCase()}`)
}

export const BACKUPS: Scenario = {
  name: 'backups',
  summary: 'backups, pruning and restores race and are interrupted: every listed snapshot is intact',
  draw: (seed, changes) => ({
    seed,
    plan: [],
    workload: { servers: 3, clients: 4, durationMs: DURATION_MS, ...changes },
  }),
  async run({ seed, workload }, runOptions) {
    const simulation = simulationOf({ seed, ...runOptions })
    const cluster = createSimCluster(simulation, workload.servers, {
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      tuning: { files: { inlineBytes: 1_024, chunkBytes: 16_384, blockBytes: 1_024, ...(seed % 2 === 1 && PACKING) } },
    })
    const drawn = new Map<string, number>()
    const tally = { saved: 0, forgotten: 0, restored: 0, killed: 0, restarts: 0 }
    const problems: string[] = []
    const draw = (purpose: string): number => {
      const item = drawn.get(purpose) ?? 0
      drawn.set(purpose, item + 1)
      return drawsOf(seed, 'backups', purpose).fraction(item)
    }
    const state = { simulation, cluster, store: new BackupStore(simulation), heldMs: new Map(), draw, problems, tally }
    try {
      await simulation.runAsync(async () => play(state), {
        untilMs: DURATION_MS + MAX_COMMAND_MS,
        maxEvents: MAX_EVENTS,
      })
    } catch (error) {
      problems.push(describeAbortedRun(error))
    }
    return {
      traceHash: simulation.traceHash(),
      problems: [...new Set([...cluster.problems, ...problems, ...unexpectedCrashes(simulation)])],
      operations: ['machines:1'],
      faults: {},
      answered: tally.saved + tally.restored,
      tally: { ...tally, packs: cluster.packCounts.written, freedPacks: cluster.packCounts.freed },
      engine: cluster.engine,
      elections: cluster.elections,
      events: simulation.events,
      simulatedMs: simulation.nowMs,
    }
  },
}
