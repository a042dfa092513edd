/**
 * Randomized tests of offline clients and replicas under disconnects, message loss, partitions and restarts.
 * `SKEIN_SEED` and `SKEIN_SEEDS` select the seeds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, toBase64, utf8 } from '../../platform/base/index.ts'
import { sumOf } from '../../replication/crdt/index.ts'
import { createMachines, type Machines } from '../../replication/crdt/machine.testkit.ts'
import { drawsOf, SEED } from '../../replication/crdt/random.testkit.ts'
import { openOfflineClient, type OfflineClient } from './device.ts'
import { createTestStore, heldAt, remoteOf, replacedIn, type Network, type TestStore } from './device.testkit.ts'
import { watched } from './invariants.testkit.ts'
import { keyOf } from './keys.ts'
import type { OfflineState } from './state.ts'
import type { EntryKey } from './types.ts'

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 140)
const STEPS = 250
const encoded = (value: string): string => toBase64(utf8(value))
const decoded = (value: string): string => Buffer.from(value, 'base64').toString()
const KEYS = ['a/0', 'a/1', 'b/0']

type Person = {
  readonly network: Network
  readonly store: TestStore
  readonly keep: string
  device: OfflineClient
  /** Starts a new session. `between` runs after the previous one has closed. */
  restart(between: () => void): void
  cut(): void
  check(): void
}

type Opened = { readonly keep: string; readonly isLate: boolean; readonly isWatched: boolean }

/** `handedBack` collects the values of rejected writes. */
function openPerson(
  machines: Machines,
  random: () => number,
  { keep, isLate, isWatched }: Opened,
  handedBack: Set<string>,
): Person {
  const store = createTestStore(() => random() < 0.5, isLate)
  const network: Network = {
    at: 0,
    late: [],
    draw() {
      const drawn = random()
      return drawn < 0.7 ? 'arrives' : drawn < 0.8 ? 'lost' : drawn < 0.9 ? 'late' : 'twice'
    },
  }
  let life = 0
  const open = (): OfflineClient => {
    life++
    const own = life
    const remote = remoteOf(machines, network)
    person.cut = () => remote.cut()
    let opened: OfflineClient | undefined
    const clock = machines.clock(() => own === life)
    const watch = watched(store, () => opened)
    person.check = () => void (isWatched && watch.check())
    const environment = { clock, random: machines.random, store: watch.store, remote }
    const changed = (): void => {
      if (isWatched) watch.changed()
      for (const { write, loss } of opened?.state.rejected.values() ?? [])
        if (loss?.isSuspected !== true) handedBack.add(write.value)
    }
    openOfflineClient(environment, { person: 'ann', keep: [keep], changed }, (device) => {
      assert.ok(typeof device !== 'string')
      opened = device
    })
    // Opening completes only once the identity is stored.
    store.answerAll()
    assert.ok(opened)
    return opened
  }
  const person: Person = {
    network,
    store,
    keep,
    device: undefined as unknown as OfflineClient,
    cut() {},
    check() {},
    restart(between) {
      person.device.close(() => undefined)
      between()
      person.device = open()
    },
  }
  person.device = open()
  return person
}

/**
 * `later`: stores accept up to two more commits before failing, so recovery can fail too. `isLate`: commits complete at
 * arbitrary times, possibly after a crash.
 */
function runHistory(seed: number, storesFail: 'never' | 'at once' | 'later', isLate = false): void {
  const random = drawsOf(seed)
  const pick = (count: number): number => Math.floor(random() * count)
  const machines = createMachines(3, 20 + pick(100), random, () => undefined)
  machines.run(20)
  const handedBack = new Set<string>()
  // Checking invariants after each step is slow, so only some seeds do it.
  const isWatched = seed % 16 === 0
  const people = ['a/', 'a/', 'a/', 'b/'].map((keep) =>
    openPerson(machines, random, { keep, isLate, isWatched }, handedBack),
  )
  const at = (): Person => people[pick(people.length)] as Person
  /** All puts, deletes and increments, with the values that each had seen. */
  const written = new Map<
    string,
    { readonly key: EntryKey; readonly seen: readonly string[]; readonly isText: boolean }
  >()
  const added = new Set<string>()
  /** Unsent in-memory writes lost in a crash. */
  const lost = new Set<string>()

  const textsIn = (device: OfflineClient, key: EntryKey): readonly string[] =>
    device.visibleEntry(key).values.map(({ value }) => decoded(value))
  const write = (): void => {
    const { device, keep } = at()
    const name = `${keep}${pick(2)}`
    const value = `v${written.size + added.size}`
    if (random() < 0.4) {
      added.add(value)
      device.write({ cell: keyOf('COUNTER', name), kind: 'add', amount: 1n, value: encoded(value) }, () => undefined)
      return
    }
    const key = keyOf('REGISTER', name)
    const isText = random() < 0.8
    written.set(value, { key, seen: textsIn(device, key), isText })
    device.write({ cell: key, kind: isText ? 'put' : 'remove', value: encoded(value) }, () => undefined)
    assert.deepEqual(textsIn(device, key), isText ? [value] : [], 'a write is shown at once')
  }
  const restart = (person: Person): void => {
    const { hasFailed, batch, writes } = person.device.state as OfflineState
    // The batch's outcome would be unknown, and so would the expected totals.
    if (hasFailed && batch !== undefined) return
    const { store } = person
    person.restart(() => {
      if (store.late !== undefined) store.crash(pick(store.late.length + 1))
      for (const [id, { name, value }] of writes)
        if (name === undefined && !store.records.has(`write ${id}`)) lost.add(decoded(value))
      if (store.health === 'broken') store.health = 'well'
      store.next.length = 0
    })
  }
  const fail = ({ store }: Person): void => {
    const health = random() < 0.7 ? 'full' : 'broken'
    if (storesFail === 'at once') store.health = health
    else store.next.push(...(['well', 'well'] as const).slice(pick(3)), health)
  }
  const steps: readonly [weight: number, act: () => void][] = [
    [40, write],
    [10, () => at().network.late.shift()?.()],
    [8, () => machines.cut(pick(3), pick(3))],
    [10, () => machines.heal(pick(3), pick(3))],
    [2, () => machines.restart(pick(3))],
    [3, () => restart(at())],
    [storesFail === 'never' ? 0 : 2, () => fail(at())],
    [isLate ? 60 : 0, () => at().store.answer()],
    [
      4,
      () => {
        const { store } = at()
        if (store.health === 'full') store.health = 'well'
      },
    ],
    [
      12,
      () => {
        const person = at()
        person.network.at = random() < 0.3 ? undefined : pick(3)
        person.cut()
      },
    ],
    [25, () => machines.run(pick(60))],
    [2, () => machines.run(3_000)],
  ]
  const total = steps.reduce((sum, [weight]) => sum + weight, 0)
  for (let i = 0; i < STEPS; i++) {
    let drawn = random() * total
    for (const [weight, act] of steps) {
      drawn -= weight
      if (drawn >= 0) continue
      act()
      break
    }
    for (const person of people) person.check()
  }
  for (const [a, b] of [
    [0, 1],
    [0, 2],
    [1, 2],
  ] as const)
    machines.heal(a, b)
  for (const { store } of people) store.next.length = 0
  const isOver = ({ device, store }: Person): boolean =>
    device.unsent === 0 && !device.state.hasFailed && (store.late ?? []).length === 0
  for (let i = 0; i < 400 && !people.every(isOver); i++) {
    for (const person of people) {
      const { network, store, device } = person
      network.at ??= pick(3)
      for (const arrive of network.late.splice(0)) arrive()
      if (store.health === 'full') store.health = 'well'
      else if (device.state.hasFailed) restart(person)
      store.answerAll()
    }
    machines.run(500)
  }
  machines.run(40_000)
  for (const { store } of people) store.answerAll()
  for (const person of people) person.check()

  const problems: string[] = []
  for (const { device } of people) {
    if (device.unsent > 0) problems.push(`${device.unsent} writes were never sent: ${device.trouble}`)
    if (storesFail === 'never') for (const { why } of device.state.rejected.values()) problems.push(`refused: ${why}`)
  }
  let counted = 0
  const gone = replacedIn(written, (value) => !lost.has(value) && !handedBack.has(encoded(value)))
  for (const name of [...KEYS, 'b/1']) {
    counted += Number(sumOf(heldAt(machines, 0, keyOf('COUNTER', name))))
    const key = keyOf('REGISTER', name)
    const expected = Array.from(written)
      .flatMap(([value, one]) => (one.key === key && one.isText && !gone.has(value) ? [value] : []))
      .toSorted()
      .join()
    for (const place of [0, 1, 2]) {
      const values = heldAt(machines, place, key).map(({ bytes }) => text(bytes))
      if (values.toSorted().join() !== expected) problems.push(`${name} has ${values.join()} instead of ${expected}`)
    }
    for (const { device, keep } of people) {
      const shown = textsIn(device, key).toSorted().join()
      const wanted = name.startsWith(keep) ? expected : ''
      if (shown !== wanted) problems.push(`a device shows ${shown} in ${name} instead of ${wanted}`)
    }
  }
  const most = Array.from(added).filter((value) => !lost.has(value))
  // Rejected increments may or may not have been applied.
  const least = most.filter((value) => !handedBack.has(encoded(value)))
  if (counted < least.length || counted > most.length)
    problems.push(`the counters say ${counted} instead of ${least.length} to ${most.length}`)
  assert.deepEqual(problems, [], `SKEIN_SEED=${seed} SKEIN_SEEDS=1`)
}

test('writes apply exactly once despite message loss', () => {
  for (let seed = SEED; seed < SEED + SEEDS; seed++) runHistory(seed, 'never')
})

test('store failures cause no duplicates and resurrect no old values', () => {
  for (let seed = SEED; seed < SEED + SEEDS; seed++) runHistory(seed, 'at once')
})

test('a second store failure during recovery causes no duplicates', () => {
  for (let seed = SEED; seed < SEED + SEEDS; seed++) runHistory(seed, 'later')
})

test('slow commits cause no duplicates or lost writes', () => {
  const fails = ['never', 'at once', 'later'] as const
  for (let seed = SEED; seed < SEED + SEEDS; seed++) runHistory(seed, fails[seed % 3] ?? 'never', true)
})

test('regression seeds for resurrected, phantom and duplicated writes', () => {
  for (const seed of [1045, 1236, 20_045, 20_117]) runHistory(seed, 'at once')
  for (const seed of [147, 223]) runHistory(seed, 'at once', true)
  for (const seed of [215, 530, 542]) runHistory(seed, 'later', true)
})
