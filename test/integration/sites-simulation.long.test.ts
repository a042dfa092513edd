/**
 * Three sites of two replicas each, over a carrier with delays of minutes to days, a two-week blackout, loss,
 * duplication and damage, while agents crash and disks and directories are lost or rolled back. Override with
 * `SKEIN_SEED` and `SKEIN_SEEDS`.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import type { Files, Weather } from '../../src/lab/scenarios/site-carrier.ts'
import { EMPTY, latin1, utf8 } from '../../src/platform/base/index.ts'
import { decodeChanges, type Dot, type VersionVector } from '../../src/protocol/wire/index.ts'
import { covers, encodeEntryKey, sumOf, type Operation } from '../../src/replication/crdt/index.ts'
import type { Machine } from '../../src/replication/crdt/machine.testkit.ts'
import { createModel } from '../../src/replication/crdt/model.testkit.ts'
import { drawsOf } from '../../src/replication/crdt/random.testkit.ts'
import { has, put, register } from '../../src/replication/crdt/scripted-peers.testkit.ts'
import { DAY_MS, linkedSites, MINUTE_MS, type End, type Sites, type SitesOptions } from '../support/sites.testkit.ts'

const FIRST_SEED = Number(process.env['SKEIN_SEED'] ?? 1)
const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 4)
const STEPS = 300

const COUNTER = encodeEntryKey({ type: 'counter', name: utf8('c'), map: EMPTY })
const ELEMENT = encodeEntryKey({ type: 'set', name: utf8('s'), map: EMPTY }, utf8('a'))
const CELLS = [COUNTER, ELEMENT, register('r'), register('z')]
const nameOf = ({ run, number }: Dot): string => `${run}/${number}`

/** Records every write where it originates, and checks replicas against the reference model. */
function createChecker(): {
  readonly onEntry: NonNullable<SitesOptions['onEntry']>
  readonly check: (machine: Machine) => void
} {
  const model = createModel()
  /** For each write, the version vector of its replica after the write's request. */
  const pasts = new Map<string, VersionVector>()
  const assertClosed = (vector: VersionVector): void => {
    for (const [run, number] of vector)
      assert.ok(covers(vector, pasts.get(nameOf({ run, number })) ?? vector), 'causally closed, with whole requests')
  }
  return {
    onEntry(machine, { data }) {
      const changes = decodeChanges(data)
      assert.ok(changes.ok)
      const vector = new Map(machine.copy?.vector)
      for (const change of changes.value) {
        if (!pasts.has(nameOf(change.dot))) {
          model.write(change, vector)
          pasts.set(nameOf(change.dot), vector)
        }
        vector.set(change.dot.run, change.dot.number)
      }
      assertClosed(vector)
    },
    check({ copy, id }) {
      for (const cell of CELLS)
        copy?.read(cell, (held) => {
          assert.ok(held.ok)
          assertClosed(copy.vector)
          const values = held.value.map(({ bytes }) => latin1(bytes)).toSorted()
          const shown = cell === COUNTER && values.length > 0 ? String(sumOf(held.value)) : values.join()
          assert.equal(shown, model.shown(cell, copy.vector), `${latin1(cell)} at replica ${id}`)
        })
    },
  }
}

const wipe = (): Partial<Machine['disk']> => ({ base: undefined, entries: [], files: new Map() })

/** The faults of a history, by name. Each takes a random site and a random end of a link. */
function faultsOf(sites: Sites): Readonly<Record<string, (site: number, end: End) => Promise<void> | void>> {
  const { machines, random, run } = sites
  const placesOf = (site: number): readonly number[] => sites.machinesOf(site).map((one) => machines.all.indexOf(one))
  const disks = machines.all.map(({ disk }) => ({ ...disk }))
  const directories = new Map<End, Files>()
  const loseSite = async (site: number): Promise<void> => {
    for (const place of placesOf(site)) machines.restart(place, wipe)
    await run(100)
  }
  return {
    'agent crashes soon': (_site, end) => void (end.process.steps = 1 + Math.floor(random() * 60)),
    'agent is killed': (_site, end) => sites.stop(end),
    'directory is lost'(_site, end) {
      sites.stop(end)
      end.files = new Map()
    },
    'directory is rolled back'(_site, end) {
      sites.stop(end)
      end.files = new Map(directories.get(end))
    },
    'file in the directory is damaged'(_site, { files }) {
      const name = Array.from(files.keys())[Math.floor(random() * files.size)]
      if (name !== undefined)
        files.set(name, files.get(name)?.map((byte, at) => (at === 30 ? byte ^ 1 : byte)) ?? EMPTY)
    },
    'images are taken'(site, end) {
      directories.set(end, new Map(end.files))
      for (const place of placesOf(site)) disks[place] = { ...(machines.all[place] as Machine).disk }
    },
    'server crashes': (site) => machines.restart(placesOf(site)[Math.floor(random() * 2)] ?? 0),
    'disk is lost': (site) => machines.restart(placesOf(site)[Math.floor(random() * 2)] ?? 0, wipe),
    'site is rolled back'(site) {
      for (const place of placesOf(site)) machines.restart(place, () => disks[place] ?? {})
    },
    async 'site is lost'(site) {
      await loseSite(site)
      await sites.join(site)
    },
    async 'site is restored from a backup'(site) {
      await loseSite(site)
      const [machine] = sites.machinesOf(site)
      machine?.copy?.write([{ type: 'add', cell: COUNTER, amount: 1_000n }], () => undefined)
      await run(1_000)
      const restored = new Map(machine?.copy?.vector)
      await assert.rejects(sites.join(site), { code: 'already-exists' })
      await run(120 * MINUTE_MS)
      for (const other of machines.all)
        if (sites.machinesOf(site).includes(other))
          assert.deepEqual(other.copy?.vector, restored, 'nothing is imported')
        else assert.ok(!covers(other.copy?.vector ?? new Map(), restored), 'restored values stay at their site')
      await loseSite(site)
      await sites.join(site)
    },
  }
}

function requestOf(random: () => number, step: number): readonly Operation[] {
  return Array.from({ length: 1 + Math.floor(random() * 3) }, (_, i): Operation => {
    const cell = CELLS[Math.floor(random() * CELLS.length)] as Uint8Array
    if (random() < 0.25) return { type: 'remove', cell }
    if (cell === COUNTER) return { type: 'add', cell, amount: BigInt(1 + (step % 7)) }
    return { type: 'put', cell, timeMs: step, bytes: utf8(`v${step}.${i}`) }
  })
}

async function simulate(seed: number): Promise<readonly string[]> {
  const draw = drawsOf(seed + 2 ** 20)
  const usualDelayMs = (): number => (4 + 20 * draw()) * MINUTE_MS
  const delayMs = (): number => (draw() < 0.02 ? 3 * draw() * DAY_MS : usualDelayMs())
  const weather: Weather = { delayMs, loss: 0.2, duplication: 0.1, damage: 0.05 }
  const { onEntry, check } = createChecker()
  const tuning = { pollMs: 30 * MINUTE_MS, deltaBytes: 300, spoolBytes: seed % 3 === 0 ? 1_500 : 1e9 }
  const options = { seed, sites: 3, replicas: 2, keepEntries: 8, everyMs: 20 * MINUTE_MS, isQueue: seed % 2 === 0 }
  const sites = await linkedSites({ ...options, weather, tuning, onEntry })
  const { machines, ends, random, run } = sites
  const pick = <T>(some: readonly T[]): T => some[Math.floor(random() * some.length)] as T
  const faults = Object.entries(faultsOf(sites))
  const happened: string[] = []

  for (let step = 0; step < STEPS; step++) {
    // Large values, so that a snapshot has several pieces, with checked entries in the first and the last.
    if (step % 40 === 0) put(pick(machines.all), `s${step % 3}`, 270_000)
    pick(machines.all).copy?.write(requestOf(random, step), () => undefined)
    const isDark = step >= 100 && step < 128
    weather.loss = isDark ? 1 : 0.2
    await run(isDark ? DAY_MS / 2 : pick([1, 20, MINUTE_MS, 10 * MINUTE_MS, 40 * MINUTE_MS]))
    if (random() < 0.15) {
      const [name, fault] = pick(faults)
      happened.push(name)
      await fault(Math.floor(random() * 3), pick(ends))
      await run(5_000)
    }
    for (const end of ends) if (end.process.steps <= 0 && random() < 0.2) sites.start(end)
    for (const machine of machines.all) check(machine)
  }

  Object.assign(weather, { delayMs: usualDelayMs, loss: 0, damage: 0 })
  for (const end of ends) {
    if (end.process.steps <= 0) sites.start(end)
    end.process.steps = Infinity
  }
  await run(3.5 * DAY_MS)
  for (const machine of machines.all) {
    check(machine)
    assert.deepEqual(machine.copy?.vector, machines.all[0]?.copy?.vector, 'the sites converge')
    assert.deepEqual(machine.complaints, [])
  }
  for (const { files, log } of ends) {
    assert.deepEqual([...files.keys()].toSorted(), ['ledger', 'writer'], 'the spool and the inbox are empty')
    assert.doesNotMatch(log.join('\n'), /the replica rejects/)
  }
  return [...happened, ...ends.flatMap(({ log }) => log)]
}

const events: string[] = []

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
  test(`three sites stay causally consistent and converge (SKEIN_SEED=${seed})`, async () => {
    events.push(...(await simulate(seed)))
  })

test('the histories of three sites reach every kind of recovery', { skip: SEEDS < 4 && 'too few seeds' }, (t) => {
  const cases = [
    /sending a snapshot/,
    /has lost writes/,
    /fails authentication/,
    /lacks the marker/,
    /directory is lost/,
  ]
  const counts = cases.map((one) => [one.source, events.filter((event) => one.test(event)).length] as const)
  t.diagnostic(JSON.stringify(Object.fromEntries(counts)))
  for (const [name, count] of counts) assert.ok(count > 0, `no history reached: ${name}`)
})

async function twoSites(isQueue: boolean, weather: Weather): Promise<Sites> {
  const options = { seed: 1, sites: 2, replicas: 1, keepEntries: 10, everyMs: MINUTE_MS }
  return linkedSites({ ...options, isQueue, weather, tuning: { pollMs: MINUTE_MS } })
}
const calm = (): Weather => ({ delayMs: () => 20 * MINUTE_MS, loss: 0, duplication: 0, damage: 0 })

test('a write crosses a link once: it is not echoed, and not resent in a blackout', async () => {
  for (const isQueue of [false, true]) {
    const { machines, ends, run } = await twoSites(isQueue, calm())
    const [earth, mars] = machines.all
    const write = async (): Promise<void> => {
      for (let i = 0; i < 50; i++) {
        const bytes = randomBytes(20_000)
        earth?.copy?.write([{ type: 'put', cell: register('r'), timeMs: 0, bytes }], () => undefined)
        await run(MINUTE_MS)
      }
    }
    await write()
    const release = ends[0]?.carrier.hold()
    await write()
    release?.()
    await run(60 * MINUTE_MS)
    assert.deepEqual(mars?.copy?.vector, earth?.copy?.vector)
    assert.deepEqual(
      ends.flatMap(({ log }) => log),
      [],
    )
    assert.ok(Number(ends[0]?.carrier.tally.bytes) < 100 * 20_000 * 1.05)
  }
})

test('an agent that has lost its directory is heard again on an old link', async () => {
  const sites = await twoSites(true, calm())
  const [here, there] = sites.ends as readonly [End, End]
  await sites.run(DAY_MS / 2)
  here.files = new Map()
  sites.start(here)
  put(sites.machines.all[1], 'news')
  await sites.run(120 * MINUTE_MS)
  assert.equal(there.agent?.status().unacknowledged.bundles, 0)
})

test('a site that has lost its data is refilled after it joins again', async () => {
  const sites = await twoSites(false, calm())
  const [earth, mars] = sites.machines.all
  put(earth, 'cargo')
  await sites.run(60 * MINUTE_MS)
  assert.equal(sites.ends[0]?.agent?.status().unacknowledged.bundles, 0)
  sites.machines.restart(1, wipe)
  await sites.run(100)
  await sites.join(1)
  await sites.run(120 * MINUTE_MS)
  assert.deepEqual(mars?.copy?.vector, earth?.copy?.vector)
})

test('the values of a restored space do not leave their site', async () => {
  const sites = await twoSites(false, calm())
  const [earth, mars] = sites.machines.all as readonly [Machine, Machine]
  sites.machines.restart(1, wipe)
  await sites.run(100)
  put(mars, 'restored')
  await sites.run(60 * MINUTE_MS)
  assert.deepEqual([has(earth, 'restored'), has(mars, 'restored')], [false, true])
  assert.match(String(sites.ends[1]?.agent?.status().errors), /lacks the marker/)
})

test('a lost bundle is resent after one round trip', async () => {
  const weather = { ...calm(), loss: 1 }
  const { machines, run } = await twoSites(true, weather)
  put(machines.all[0], 'cargo')
  await run(5 * MINUTE_MS)
  weather.loss = 0
  await run(90 * MINUTE_MS)
  assert.ok(has(machines.all[1], 'cargo'))
})
