/**
 * The scenario `local-reads`: embedded clients read registers on their own threads, while the platform of `deploys` changes
 * their cluster. A partition or a pause overlaps each step. The history must be linearizable.
 */
import { codecs, connectClient, type Client, type View } from '../../../client/index.ts'
import { restoreOneSpace } from '../../../ops/restore/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import { describeAbortedRun, unexpectedCrashes } from '../../problems.ts'
import type { Case, Scenario, ScenarioRun } from '../../scenario.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { simulationOf, type ScenarioRunOptions } from '../../sim/simulation.ts'
import { restoreFromFile } from '../backup-commands.ts'
import { checkRecord, createRecord, type Record } from '../history-recorder.ts'
import type { Instance } from './instance.ts'
import { enableUsers, orError, ROOT } from './ledger.ts'
import { addressOf, Halt, Platform, type PlatformStep } from './platform.ts'
import { COMPACTED_WITHIN_MS, STEPS } from './steps.ts'

type Register = { readonly key: string; readonly value: number }
type ReadsRun = {
  readonly platform: Platform
  readonly record: Record
  /** The register in the space `RESTORED`, while a restore is under way. */
  restoredKey: string | undefined
  isOver: boolean
}
type ReadsStep = Pick<PlatformStep, 'sizeAfter'> & { readonly run: (run: ReadsRun, size: number) => Promise<unknown> }

const STEPS_PER_SEED = 3
const TICK_MS = 40
/** A register's history stays short enough for the checker. */
const TICKS_PER_KEY = 25
const READERS = 4
const RESTORED = 'orders'
/** Long enough for the clients to obtain their grants again. */
const SETTLE_MS = 1_500
const MAX_STEP_MS = 600_000
/** A follower that misses a few writes needs a snapshot. */
const SHORT_LOG = { keepEntries: 4, maxHeldLogBytes: 1, checkpointDelayMs: 500 } as const

const registersOf = (client: Client): View<Register> =>
  client.with({ prefix: 'registers/', codec: codecs.json<Register>() })

/** Each kind of read, of a register whose value is also in an index. */
async function readOf(client: Client, key: string, kind: number): Promise<number | undefined> {
  const view = registersOf(client)
  if (kind === 0) return (await view.get(key))?.value.value
  if (kind === 1) return (await view.page({ prefix: key })).entries[0]?.value.value
  if (kind === 2) return (await view.index(['key']).where({ key }).first())?.value.value
  return client.transact(async (tx) => {
    // With peers, the first read is the function's round, and the second is local.
    await tx.get(view, 'absent')
    return (await tx.get(view, key))?.value
  })
}

/** An open loop, because the calls of a killed process never return. */
function sendRequests(run: ReadsRun, tick: number): void {
  const { platform, record, restoredKey } = run
  if (run.isOver) return
  platform.simulation.at(platform.simulation.nowMs + TICK_MS, () => sendRequests(run, tick + 1))
  const key = `${Math.floor(tick / TICKS_PER_KEY)}.`
  const writer = platform.draw(4 * platform.instances().length)
  for (const [at, instance] of platform.instances().entries()) {
    const client = instance.client()
    if (client === undefined || instance.machine.paused) continue
    const process = `${tick}/${at}`
    const write = async (): Promise<number> =>
      registersOf(client)
        .put(key, { key, value: tick })
        .then(() => tick)
    if (at === writer) void orError(record.run({ process, key, f: 'write', value: tick }, write))
    for (let reader = platform.draw(2 * READERS); reader < READERS; reader++) {
      const kind = (tick + reader) % 4
      const reading = { process: `${process}/${reader}`, key, f: 'read', value: null, isRead: true }
      void orError(record.run(reading, async () => (await readOf(client, key, kind)) ?? null))
      if (restoredKey === undefined || kind === 2) continue
      const readRestored = async (): Promise<unknown> =>
        (await readOf(client.space(RESTORED), restoredKey, kind)) ?? null
      void orError(record.run({ ...reading, process: `${reading.process}/restored`, key: restoredKey }, readRestored))
    }
  }
}

/** Repeats an idempotent call until it succeeds. */
async function insist(platform: Platform, call: () => Promise<unknown>): Promise<void> {
  await platform.poll(async () => {
    const error = await orError(call())
    return error instanceof SkeinError ? `operator: ${error.message}` : undefined
  })
}

/** Its process is neither killed nor cut off. */
function operatorOf({ simulation, slots, hasUsers }: Platform): Parameters<typeof restoreFromFile>[0] {
  const { world } = simulation.process('operator')
  const options = { endpoints: Array.from(slots.values(), addressOf), ...(hasUsers && { auth: ROOT }) }
  return { world, options, client: connectClient(world, options) }
}

/** The register is written, saved, overwritten, lost with its space, and restored. Readers must follow each change. */
async function restore(run: ReadsRun): Promise<void> {
  const { platform, record } = run
  const operator = operatorOf(platform)
  const { spaces } = operator.client
  const space = operator.client.space(RESTORED)
  const key = `restored at ${platform.simulation.nowMs}.`
  const changeTo = async (value: number | null, change: () => Promise<unknown>): Promise<void> => {
    await record.run({ process: 'operator', key, f: 'write', value }, async () => change().then(() => value))
    await platform.simulation.sleep(SETTLE_MS)
  }
  const create = async (): Promise<void> => insist(platform, async () => spaces.create(RESTORED, { ifNotExists: true }))
  // Guarded, because an attempt that has timed out may arrive after the next change.
  const putOver = async (value: number, version: number): Promise<void> =>
    insist(platform, async () => {
      const view = registersOf(space)
      await space.txn().if(view.when(key).version.equals(version)).do(view.op.put(key, { key, value })).commit()
    })
  await create()
  run.restoredKey = key
  await changeTo(1, async () => putOver(1, 0))
  let backup: Uint8Array[] = []
  await insist(platform, async () => {
    backup = []
    for await (const { bytes } of space.maintenance.snapshot()) backup.push(bytes)
  })
  await changeTo(2, async () => putOver(2, 1))
  await changeTo(null, async () => {
    await insist(
      platform,
      async () => (await spaces.list()).some(({ name }) => name === RESTORED) && spaces.delete(RESTORED),
    )
    await create()
  })
  await changeTo(1, async () =>
    insist(platform, async () => restoreOneSpace(restoreFromFile(operator, backup), RESTORED)),
  )
  run.restoredKey = undefined
  operator.client.close()
}

async function isolate({ simulation, slots }: Platform, { machine }: Instance, durationMs: number): Promise<void> {
  const others = [...slots.values()].filter((other) => other !== machine)
  for (const other of others) simulation.partition(machine.name, other.name)
  await simulation.sleep(durationMs)
  for (const other of others) simulation.heal(machine.name, other.name)
}

/** Each instance in turn, so that one is the leader. */
const onEach = (strike: (platform: Platform, victim: Instance) => Promise<unknown>): ReadsStep => ({
  sizeAfter: (size) => size,
  async run({ platform }) {
    for (const { name } of platform.instances()) await strike(platform, platform.instance(name))
  },
})

const ofPlatform = (name: string): readonly [string, ReadsStep] => {
  const step = STEPS[name] as PlatformStep
  return [
    name,
    { ...step, run: async ({ platform }, size) => step.run(platform, { size, durationMs: COMPACTED_WITHIN_MS }) },
  ]
}

const LOCAL_STEPS: Readonly<{ [name: string]: ReadsStep }> = {
  ...Object.fromEntries(['join-to-three', 'leave-to-one', 'redeploy', 'empty-disks'].map(ofPlatform)),
  restore: { sizeAfter: (size) => size, run: restore },
  isolate: onEach(async (platform, victim) => isolate(platform, victim, 6_000)),
  kill: onEach(async (platform, victim) => {
    victim.kill()
    await platform.simulation.sleep(1_000)
    platform.start(victim.name)
  }),
  defragment: onEach(async (platform, { machine }) => {
    const { client } = operatorOf(platform)
    await orError(client.maintenance.defragment(addressOf(machine))).finally(() => client.close())
  }),
  compact: onEach(async (platform) => {
    const { client } = operatorOf(platform)
    await orError(client.put('now', '').then(async ({ revision }) => client.compact(revision, { physical: true })))
    client.close()
  }),
}

async function overlap(platform: Platform): Promise<void> {
  const { simulation } = platform
  await simulation.sleep(platform.draw(4_000))
  const [victim] = platform.shuffled()
  if (victim === undefined || !victim.machine.running) return
  const durationMs = 200 + platform.draw(3_000)
  if (platform.draw(2) === 0) await isolate(platform, victim, durationMs)
  else await simulation.sleep(durationMs).finally(victim.machine.pause())
}

function drawSteps(seed: number, servers: number): readonly string[] {
  const draws = drawsOf(seed, 'local-reads', 'steps')
  const steps: string[] = []
  for (let size = servers; steps.length < STEPS_PER_SEED;) {
    const possible = Object.entries(LOCAL_STEPS).filter(([, step]) => step.sizeAfter(size) !== undefined)
    const [name, step] = possible[draws.integer(steps.length, possible.length)] as [string, ReadsStep]
    steps.push(name)
    size = step.sizeAfter(size) ?? size
  }
  return steps
}

export const LOCAL_READS: Scenario = {
  name: 'local-reads',
  summary: 'embedded clients read on their own threads through elections, snapshots, restores and stops: linearizably',
  steps: Object.keys(LOCAL_STEPS),
  draw(seed, changes = {}) {
    const { servers = seed % 4 < 2 ? 1 : 3 } = changes
    const steps = drawSteps(seed, servers)
    return { seed, plan: [], workload: { servers, clients: READERS, durationMs: MAX_STEP_MS, steps, ...changes } }
  },
  run: runCase,
}

/** Odd seeds have users. */
async function runCase({ seed, workload }: Case, runOptions: ScenarioRunOptions): Promise<ScenarioRun> {
  const { servers, steps = [], only } = workload
  const simulation = simulationOf({ seed, ...runOptions })
  const problems: string[] = []
  const operations: string[] = []
  const tally = { local: 0 }
  const onBug = (error: unknown): void =>
    void problems.push(error instanceof Halt ? error.message : describeAbortedRun(error))
  const platform = new Platform(simulation, false, onBug)
  platform.hasUsers = seed % 2 === 1
  platform.tuning = SHORT_LOG
  platform.onLocalRead = () => void tally.local++
  const run: ReadsRun = { platform, record: createRecord(), restoredKey: undefined, isOver: false }
  const play = async (): Promise<void> => {
    for (const name of platform.addSlots(servers)) platform.start(name)
    const client = await platform.client()
    if (platform.hasUsers) await insist(platform, async () => enableUsers(client))
    await insist(platform, async () => registersOf(client).index(['key']).build())
    sendRequests(run, 0)
    for (const [number, name] of steps.entries()) {
      const [step, size] = [LOCAL_STEPS[name], LOCAL_STEPS[name]?.sizeAfter(platform.slots.size)]
      if (only?.includes(`platform:${number}`) === false || size === undefined) continue
      operations.push(`platform:${number}`)
      await simulation.sleep(SETTLE_MS)
      await Promise.all([step?.run(run, size), overlap(platform)])
      await platform.awaitAllReady()
    }
    await simulation.sleep(SETTLE_MS)
    run.isOver = true
  }
  await simulation.runAsync(play, { untilMs: (steps.length + 1) * MAX_STEP_MS }).catch(onBug)
  if (tally.local === 0) problems.push('coverage: no read was local')
  return {
    traceHash: simulation.traceHash(),
    problems: [
      ...unexpectedCrashes(simulation),
      ...checkRecord('linearizable', run.record, 'cas-register'),
      ...problems,
    ],
    operations,
    faults: {},
    answered: tally.local,
    tally,
    engine: 'lmdb',
    elections: platform.elections(),
    events: simulation.events,
    simulatedMs: simulation.nowMs,
  }
}
