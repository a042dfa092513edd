/** The linearizability of embedded clients' local reads, while a platform changes their cluster and faults strike it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codecs, type Client } from '../../../client/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { unexpectedCrashes } from '../../problems.ts'
import { simulationOf } from '../../sim/simulation.ts'
import { checkRecord, createRecord, type Record } from '../history-recorder.ts'
import type { Instance } from './instance.ts'
import { orError } from './ledger.ts'
import { addressOf, Platform } from './platform.ts'
import { COMPACTED_WITHIN_MS, STEPS } from './steps.ts'

const TICK_MS = 40
/** A register's history stays short enough for the checker. */
const TICKS_PER_KEY = 25
const READERS = 4

type Run = { readonly platform: Platform; readonly record: Record; isOver: boolean }

/** Each kind of read, of a register whose value is also in an index. */
function readOf(client: Client, key: string, kind: number): Promise<number | undefined> {
  const view = client.with({ prefix: 'registers/', codec: codecs.json<{ key: string; value: number }>() })
  const first = ({ entries }: { entries: readonly { value: { value: number } }[] }) => entries[0]?.value.value
  if (kind === 0) return view.get(key).then((entry) => entry?.value.value)
  if (kind === 1) return view.page({ prefix: key }).then(first)
  if (kind === 2) return view.index(['key']).where({ key }).page().then(first)
  return client.transact(async (tx) => (await tx.get(view, key))?.value)
}

/** An open loop, because the calls of a killed process never return. */
function sendRequests(run: Run, tick: number): void {
  const { platform, record } = run
  if (run.isOver) return
  platform.simulation.at(platform.simulation.nowMs + TICK_MS, () => sendRequests(run, tick + 1))
  const key = `${Math.floor(tick / TICKS_PER_KEY)}.`
  const writer = platform.draw(4 * platform.instances().length)
  for (const [at, instance] of platform.instances().entries()) {
    const client = instance.client()
    if (client === undefined || instance.machine.paused) continue
    const process = `${tick}/${at}`
    const write = async () => client.put(`registers/${key}`, JSON.stringify({ key, value: tick })).then(() => tick)
    if (at === writer) void orError(record.run({ process, key, f: 'write', value: tick }, write))
    for (let reader = platform.draw(2 * READERS); reader < READERS; reader++) {
      const read = async () => (await readOf(client, key, (tick + reader) % 4)) ?? null
      void orError(record.run({ process: `${process}/${reader}`, key, f: 'read', value: null, isRead: true }, read))
    }
  }
}

const FAULTS: Readonly<{ [name: string]: (platform: Platform, victim: Instance) => Promise<unknown> }> = {
  async isolate(platform, victim) {
    const { simulation } = platform
    const others = platform.instances().flatMap(({ machine }) => (machine === victim.machine ? [] : [machine.name]))
    for (const other of others) simulation.partition(victim.machine.name, other)
    await simulation.sleep(4_000)
    for (const other of others) simulation.heal(victim.machine.name, other)
  },
  async pause({ simulation }, { machine }) {
    await simulation.sleep(3_000).finally(machine.pause())
  },
  async kill(platform, victim) {
    victim.kill()
    await platform.simulation.sleep(1_000)
    platform.start(victim.name)
  },
  defragment: async (_platform, victim) => victim.client()?.maintenance.defragment(addressOf(victim.machine)),
  async compact(_platform, victim) {
    const client = victim.client()
    await client?.compact((await client.put('now', '')).revision, { physical: true })
  },
}

async function play(run: Run, servers: number, steps: readonly string[]): Promise<void> {
  const { platform } = run
  for (const name of platform.addSlots(servers)) platform.start(name)
  await (await platform.client()).with({ prefix: 'registers/' }).index(['key']).build()
  sendRequests(run, 0)
  for (const step of steps) {
    await platform.simulation.sleep(1_500)
    const fault = FAULTS[step]
    const size = STEPS[step]?.sizeAfter(platform.slots.size) ?? 0
    // Each instance in turn, so that one is the leader.
    if (fault === undefined) await STEPS[step]?.run(platform, { size, durationMs: COMPACTED_WITHIN_MS })
    else for (const { name } of platform.instances()) await fault(platform, platform.instance(name))
    await platform.awaitAllReady()
  }
  await platform.simulation.sleep(1_500)
  run.isOver = true
}

function passes(title: string, servers: number, ...steps: readonly string[]): void {
  test(title, async () => {
    const first = Number(process.env['SKEIN_SEED'] ?? 1)
    for (let seed = first; seed < first + Number(process.env['SKEIN_SEEDS'] ?? 1); seed++) {
      const simulation = simulationOf({ seed, yieldMacrotask })
      const bugs: unknown[] = []
      const platform = new Platform(simulation, false, (error) => bugs.push(error))
      let localReads = 0
      platform.onLocalRead = () => localReads++
      const run: Run = { platform, record: createRecord(), isOver: false }
      await simulation.runAsync(async () => play(run, servers, steps), { untilMs: 1_800_000 })
      const problems = [
        ...bugs,
        ...unexpectedCrashes(simulation),
        ...checkRecord('linearizable', run.record, 'cas-register'),
      ]
      assert.deepEqual(problems, [], `SKEIN_SEED=${seed}: ${problems.join('\n')}`)
      assert.ok(localReads > 100, `SKEIN_SEED=${seed}: only ${localReads} reads were local`)
    }
  })
}

passes('local reads of one instance stay linearizable', 1, 'compact', 'defragment', 'kill', 'redeploy')
passes(
  'local reads stay linearizable while one instance grows and shrinks',
  1,
  'join-to-three',
  'isolate',
  'leave-to-one',
)
passes('local reads of three instances stay linearizable', 3, 'pause', 'kill', 'compact', 'empty-disks')
