/**
 * Randomized tests of tabs that open, close, hide, freeze and crash while writing. `SKEIN_SEED` and `SKEIN_SEEDS`
 * select the seeds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, toBase64, utf8 } from '../../platform/base/index.ts'
import { sumOf } from '../../replication/crdt/index.ts'
import { drawsOf, SEED } from '../../replication/crdt/random.testkit.ts'
import { createBrowser, type Tab } from './browser.testkit.ts'
import { heldAt, replacedIn } from './device.testkit.ts'
import { visibleOf } from './invariants.testkit.ts'
import { keyOf } from './keys.ts'
import type { EntryKey } from './types.ts'

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 100)
const STEPS = 150
const MOST_TABS = 4
const TITLES = [keyOf('REGISTER', 'a'), keyOf('REGISTER', 'b')]
const encoded = (value: string): string => toBase64(utf8(value))

type Written = {
  readonly tab: Tab
  readonly cell: EntryKey
  readonly isText: boolean
  /** The values that the tab showed before this write. */
  readonly seen: readonly string[]
  isStored: boolean | undefined
  id: number
}

/** Runs one seed and returns the violations. */
function tell(seed: number): readonly string[] {
  const random = drawsOf(seed)
  const pick = (count: number): number => Math.floor(random() * count)
  const browser = createBrowser(random)
  const { machines, network, tabs, arrived } = browser
  const written = new Map<string, Written>()
  /** Closed tabs, with whether their close has completed. */
  const closed = new Map<Tab, boolean>()
  const at = (): Tab | undefined => tabs[pick(tabs.length)]
  const textsIn = ({ device }: Tab, cell: EntryKey): readonly string[] =>
    device.visibleEntry(cell).values.map(({ value }) => value)

  const write = (): void => {
    const tab = at()
    if (tab === undefined || tab.isFrozen || closed.has(tab)) return
    const isText = random() < 0.5
    const value = encoded(`v${written.size}`)
    const cell = isText ? (TITLES[pick(TITLES.length)] as EntryKey) : keyOf('COUNTER', value)
    const one: Written = { tab, cell, isText, seen: isText ? textsIn(tab, cell) : [], isStored: undefined, id: 0 }
    written.set(value, one)
    one.id = tab.device.write(
      { cell, value, ...(isText ? { kind: 'put' } : { kind: 'add', amount: 1n }) },
      (isStored) => {
        assert.equal(one.isStored, undefined, 'a write has two outcomes')
        one.isStored = isStored
      },
    )
    if (isText) assert.deepEqual(textsIn(tab, cell), [value], 'a write is shown at once')
  }
  const close = (): void => {
    const tab = at()
    if (tab === undefined || tab.isFrozen || closed.has(tab)) return
    closed.set(tab, false)
    tab.device.close(() => {
      closed.set(tab, true)
      tab.kill()
    })
  }
  const steps: readonly [weight: number, act: () => void][] = [
    [40, write],
    [40, () => browser.run(pick(12))],
    [4, () => browser.run(pick(9_000))],
    [4, () => void (tabs.length < MOST_TABS && browser.open())],
    [2, close],
    [2, () => at()?.kill()],
    [4, () => at()?.freeze(random() < 0.5)],
    [6, () => at()?.thaw()],
    [3, () => void Object.assign(at() ?? {}, { isVisible: random() < 0.7 })],
    [2, () => void (network.at = random() < 0.5 ? undefined : 0)],
  ]
  const outcomeOf = ({ tab, id }: Written): unknown =>
    tabs.includes(tab) && !tab.isFrozen && !closed.has(tab) ? tab.device.outcomeOf(id) : undefined
  const problems: string[] = []
  const total = steps.reduce((sum, [weight]) => sum + weight, 0)
  for (let i = 0; i < STEPS; i++) {
    let drawn = random() * total
    const step = steps.find(([weight]) => (drawn -= weight) < 0)
    step?.[1]()
    for (const [value, one] of written) {
      const outcome = outcomeOf(one)
      if (outcome === 'unknown') problems.push(`${value} has left no trace`)
      if (outcome === true && !arrived.has(value)) problems.push(`${value} is said to be sent too early`)
    }
    for (const arrive of network.late.splice(0)) arrive()
  }
  network.at = 0
  if (tabs.every((tab) => closed.has(tab))) browser.open()
  for (const tab of tabs) Object.assign(tab, { isVisible: true })
  for (const tab of Array.from(tabs)) tab.thaw()
  for (let i = 0; i < 8; i++) {
    for (const arrive of network.late.splice(0)) arrive()
    browser.run(10_000)
  }

  for (const [tab, isEnded] of closed) if (!isEnded && tabs.includes(tab)) problems.push('a tab is never closed')
  for (const { device, told } of tabs) if (told !== visibleOf(device)) problems.push('a page was not told of a change')
  const streams = tabs.flatMap((tab) => tab.holds()).filter((one) => one === 'stream')
  if (tabs.length > 0 && streams.length !== 1) problems.push(`${streams.length} tabs speak with the server`)
  for (const { device } of tabs)
    if (device.unsent > 0) problems.push(`${device.unsent} writes were never sent: ${device.trouble}`)
  for (const [value, { tab, cell, isText, isStored }] of written) {
    const name = `${text(Buffer.from(value, 'base64'))}${isText ? '' : ' (added)'}`
    const isEnded = !tabs.includes(tab) && closed.get(tab) !== true
    const of = closed.get(tab) === true ? 'a closed tab' : 'an open tab'
    if (isStored !== true && !isEnded) problems.push(`${name} of ${of} was never stored`)
    if (!arrived.has(value) && isStored === true) problems.push(`${name} is lost although it was stored`)
    if (!arrived.has(value) && isStored !== true && !isEnded) problems.push(`${name} of ${of} is lost`)
    const sum = isText ? 0 : Number(sumOf(heldAt(machines, 0, cell)))
    if (sum > 1) problems.push(`${name} counts ${sum} times`)
  }
  const gone = replacedIn(written, (value) => arrived.has(value))
  for (const cell of TITLES) {
    const left = Array.from(written).flatMap(([value, one]) => (one.cell === cell && !gone.has(value) ? [value] : []))
    const wanted = left.toSorted().join()
    const held = heldAt(machines, 0, cell).map(({ bytes }) => toBase64(bytes))
    if (held.toSorted().join() !== wanted) problems.push(`the server has ${held.join()} instead of ${wanted}`)
    for (const tab of tabs) {
      const shown = textsIn(tab, cell).toSorted().join()
      if (shown !== wanted) problems.push(`a tab shows ${shown} instead of ${wanted}`)
    }
  }
  return problems
}

test('writes apply exactly once in any interleaving of tabs opening, freezing and closing', () => {
  for (let seed = SEED; seed < SEED + SEEDS; seed++)
    assert.deepEqual(tell(seed), [], `SKEIN_SEED=${seed} SKEIN_SEEDS=1`)
})
