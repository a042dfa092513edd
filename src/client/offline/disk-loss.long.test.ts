/**
 * Randomized tests of offline clients while servers lose disks or log tails, or revert to old images. A write must
 * survive if any disk has it, or if its client was never told that it was replicated. `SKEIN_SEED` and `SKEIN_SEEDS`
 * select the seeds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toBase64, utf8 } from '../../platform/base/index.ts'
import { sumOf } from '../../replication/crdt/index.ts'
import { createMachines, type Machine, type Machines } from '../../replication/crdt/machine.testkit.ts'
import { drawsOf, SEED } from '../../replication/crdt/random.testkit.ts'
import { createDeviceWrites, type DeviceWrites } from '../../lab/scenarios/offline-client-model.ts'
import type { DottedValue } from '../../protocol/wire/index.ts'
import { openOfflineClient, type OfflineClient } from './device.ts'
import { cellAt, createTestStore, remoteOf, type Network } from './device.testkit.ts'
import { keyOf } from './keys.ts'
import type { EntryKey } from './types.ts'

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 60)
const STEPS = 150
const NAMES = ['a/0', 'a/1']
const EMPTY_DISK = { base: undefined, entries: [], files: new Map<string, Uint8Array>() }

type Told = {
  readonly machines: Machines
  readonly random: () => number
  readonly writes: DeviceWrites
  /** Once set, the network drops no more requests. */
  readonly mended: { isSo: boolean }
}
type Person = {
  readonly name: string
  readonly network: Network
  readonly device: OfflineClient
  readonly cut: () => void
}

function openPerson({ machines, random, writes, mended }: Told, name: string): Person {
  const network: Network = {
    at: 0,
    late: [],
    draw() {
      const drawn = mended.isSo ? 0 : random()
      return drawn < 0.8 ? 'arrives' : drawn < 0.9 ? 'lost' : drawn < 0.95 ? 'late' : 'twice'
    },
  }
  const remote = remoteOf(machines, network)
  const environment = {
    clock: machines.clock(() => true),
    random: machines.random,
    store: createTestStore(),
    remote: writes.listen(name, remote),
  }
  let opened: OfflineClient | undefined
  openOfflineClient(environment, { person: name, keep: ['a/'], changed() {} }, (device) => {
    assert.ok(typeof device !== 'string')
    opened = device
  })
  assert.ok(opened)
  return { name, network, device: opened, cut: () => remote.cut() }
}

function heldAt({ copy }: Machine, key: EntryKey): readonly DottedValue[] {
  let found: readonly DottedValue[] = []
  copy?.read(cellAt(key), (held) => (found = held.ok ? held.value : []))
  return found
}

/** Tracks each machine's data losses. */
function disksOf(machines: Machines, losses: ReadonlyMap<Machine, number>): Parameters<typeof createDeviceWrites>[0] {
  const diskOf = (machine: Machine): string => `${machine.id} ${losses.get(machine) ?? 0}`
  return {
    copies: () =>
      machines.all.flatMap((machine) => {
        const vector = machine.copy?.vector
        return vector === undefined ? [] : { disk: diskOf(machine), server: String(machine.id), vector }
      }),
    isWhole: (disk) => machines.all.some((machine) => diskOf(machine) === disk),
  }
}

function write({ machines, random, writes }: Told, { name: person, device }: Person, number: number): void {
  const name = NAMES[Math.floor(random() * NAMES.length)] as string
  const drawn = random()
  const kind = drawn < 0.4 ? 'add' : drawn < 0.5 ? 'remove' : 'put'
  const cell = keyOf(kind === 'add' ? 'COUNTER' : 'REGISTER', name)
  const value = toBase64(utf8(`v${number}`))
  const what = { add: String(number), put: value, remove: String(Math.floor(machines.nowMs)) }[kind]
  writes.add({ kind, name, what, person, seen: device.visibleEntry(cell).values })
  const asked = { add: { amount: BigInt(number) }, put: { value }, remove: {} }[kind]
  device.write({ cell, kind, ...asked }, () => undefined)
}

function problemsOf({ machines, writes }: Told, people: readonly Person[]): readonly string[] {
  const problems = people.flatMap(({ device }) => [
    ...(device.unsent > 0 ? [`${device.unsent} writes were never sent: ${device.trouble}`] : []),
    ...Array.from(device.state.rejected.values()).flatMap(({ why, loss }) => (loss ? [] : `refused: ${why}`)),
  ])
  for (const name of NAMES) {
    const [counter, register] = [keyOf('COUNTER', name), keyOf('REGISTER', name)]
    const amounts = writes.amountsIn(name)
    const sum = amounts.reduce((all, amount) => all + amount, 0n)
    const shown = [
      ...machines.all.map((machine) => ({
        by: `copy ${machine.id}`,
        sum: sumOf(heldAt(machine, counter)),
        values: heldAt(machine, register).map(({ bytes }) => toBase64(bytes)),
      })),
      ...people.map(({ name: by, device }) => ({
        by,
        sum: device.visibleEntry(counter).sum,
        values: device.visibleEntry(register).values.map(({ value }) => value),
      })),
    ]
    for (const one of shown) {
      if (one.sum !== sum)
        problems.push(`${one.by} has counted ${one.sum} instead of ${amounts.join(' + ')} in ${name}`)
      const mistake = writes.checkRegister(name, one.values)
      if (mistake !== undefined) problems.push(`${one.by} ${mistake} in ${name}`)
      const [has, first] = [one, shown[0]].map((some) => some?.values.toSorted().join())
      if (has !== first) problems.push(`${one.by} has ${has} in ${name}, and others have ${first}`)
    }
  }
  return problems
}

/** Returns the number of writes resent after disk losses. */
function tell(seed: number): number {
  const random = drawsOf(seed)
  const pick = (count: number): number => Math.floor(random() * count)
  const machines = createMachines(3, 20 + pick(100), random, () => undefined)
  const losses = new Map<Machine, number>()
  const writes = createDeviceWrites(disksOf(machines, losses))
  const told: Told = { machines, random, writes, mended: { isSo: false } }
  machines.run(20)
  const people = ['ann', 'ben', 'cem'].map((name) => openPerson(told, name))
  const at = (): Person => people[pick(people.length)] as Person
  let number = 0
  const images = new Map<Machine, Machine['disk']>()
  const save = (): void => {
    const machine = machines.all[pick(3)] as Machine
    images.set(machine, { ...machine.disk })
  }
  const lose = (place = pick(3)): void => {
    const machine = machines.all[place] as Machine
    losses.set(machine, (losses.get(machine) ?? 0) + 1)
    const torn = 1 + pick(9)
    const left: readonly ((disk: Machine['disk']) => Partial<Machine['disk']>)[] = [
      () => EMPTY_DISK,
      ({ entries }) => ({ entries: entries.slice(0, -torn) }),
      () => images.get(machine) ?? EMPTY_DISK,
    ]
    machines.restart(place, left[pick(left.length)])
    // A crash closes the machine's connections.
    for (const { network, cut } of people) if (network.at === place) cut()
  }
  /** Loses the only disk with a write that the client has already pulled. */
  const loseAlone = (): void => {
    const place = pick(3)
    for (const other of [0, 1, 2]) machines.cut(place, other)
    const person = people.find(({ network }) => network.at === place)
    if (person !== undefined) write(told, person, ++number)
    machines.run(2_000)
    writes.look()
    lose(place)
  }
  const steps: readonly (readonly [weight: number, act: () => void])[] = [
    [40, () => write(told, at(), ++number)],
    [10, () => at().network.late.shift()?.()],
    [8, () => machines.cut(pick(3), pick(3))],
    [1, loseAlone],
    [10, () => machines.heal(pick(3), pick(3))],
    [3, () => lose()],
    [3, save],
    [
      12,
      () => {
        const { network, cut } = at()
        network.at = random() < 0.3 ? undefined : pick(3)
        cut()
      },
    ],
    [27, () => machines.run(pick(60))],
    [3, () => machines.run(3_000)],
  ]
  const total = steps.reduce((sum, [weight]) => sum + weight, 0)
  for (let i = 0; i < STEPS; i++) {
    let drawn = random() * total
    steps.find(([weight]) => (drawn -= weight) < 0)?.[1]()
    writes.look()
  }
  for (const [a, b] of [0, 1, 2].flatMap((one) => [0, 1, 2].map((other) => [one, other] as const))) machines.heal(a, b)
  told.mended.isSo = true
  for (const { network } of people) network.at ??= pick(3)
  for (let i = 0; i < 2 || (i < 400 && people.some(({ device }) => device.unsent > 0)); i++) {
    for (const { network } of people) for (const arrive of network.late.splice(0)) arrive()
    machines.run(500)
  }
  // Clients probe for lost writes at least every 15 minutes.
  machines.run(1_000_000)
  writes.look()
  assert.deepEqual(problemsOf(told, people), [], `SKEIN_SEED=${seed} SKEIN_SEEDS=1`)
  return writes.resent
}

test('the client resends writes lost with a disk, unless they were reported as replicated', () => {
  let resent = 0
  for (let seed = SEED; seed < SEED + SEEDS; seed++) resent += tell(seed)
  assert.ok(resent > 0 || SEEDS < 10, 'no disk was lost that alone had a write')
})
