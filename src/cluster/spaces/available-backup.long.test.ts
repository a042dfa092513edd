/** Restoring backups of available spaces through several replicas while connections fail. */
import assert from 'node:assert/strict'
import { EMPTY, utf8 } from '../../platform/base/index.ts'
import type { AvailableSpace } from '../../client/index.ts'
import type { AvailableChange as WireChange } from '../../protocol/wire/index.ts'
import { AVAILABLE_WATCH_RESPONSE, VALUE_TYPE } from '../../protocol/wire/index.ts'
import { cartsAt, clientOf, isolate, untilEqual } from './available-replicas.testkit.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const NAMES = ['S1', 'S2', 'S3']
const NOTHING = { map: EMPTY, element: EMPTY, removed: false, values: [], sum: 0n, leftMs: 0, endingSum: 0n }

const counter = (name: string, sum: number): WireChange => ({
  ...NOTHING,
  type: VALUE_TYPE.counter,
  name: utf8(name),
  sum: BigInt(sum),
})
const register = (name: string, text: string): WireChange => ({
  ...NOTHING,
  type: VALUE_TYPE.register,
  name: utf8(name),
  values: [{ value: utf8(text), timeMs: 1 }],
})
const element = (name: string, text: string, removed: boolean): WireChange => ({
  ...NOTHING,
  type: VALUE_TYPE.set,
  name: utf8(name),
  element: utf8(text),
  removed,
})
const recordOf = (...changes: readonly WireChange[]): Uint8Array =>
  AVAILABLE_WATCH_RESPONSE.encode({ changes, token: EMPTY, reset: false })

async function begin(it: ClusterTest): Promise<void> {
  await it.leader()
  await clientOf(it).spaces.create('carts', { kind: 'available' })
  await it.until('three copies', () => it.count('copy-serves') === 3)
  await untilEqual(it, async (space) => space.counter('warm').get(), NAMES)
}

const shown = async (space: AvailableSpace, name: string): Promise<unknown> => [
  await space.counter(name).get(),
  await space.register(name).all(),
  await space.set(name).values(),
]

clusterTest('a restore is applied once, however many responses are lost', {}, async (it) => {
  await begin(it)
  const space = cartsAt(it, ...NAMES)
  for (let i = 0; i < 60; i++) {
    for (let j = 0; j < 4; j++) await space.counter('warm').get()
    const loading = space.backup.load(recordOf(counter(`${i}`, 5), register(`${i}`, 'dark')))
    await it.simulation.sleep(i / 20)
    for (const name of NAMES) it.simulation.resetConnections('operator', name)
    await loading
  }
  for (let i = 0; i < 60; i++)
    assert.deepEqual(await untilEqual(it, async (one) => shown(one, `${i}`), NAMES), [5, ['dark'], []], `${i}`)
})

clusterTest('a value’s last record wins, whichever replicas receive the records', {}, async (it) => {
  await begin(it)
  const spaces = NAMES.map((name) => cartsAt(it, name))
  for (let i = 0; i < 20; i++) {
    const [first, second] = [spaces[i % 3], spaces[(i + 1) % 3]]
    await first?.backup.load(recordOf(counter(`${i}`, 5), register(`${i}`, 'dark'), element(`${i}`, 'book', false)))
    await second?.backup.load(recordOf(counter(`${i}`, 6), register(`${i}`, 'light'), element(`${i}`, 'book', true)))
  }
  for (let i = 0; i < 20; i++)
    assert.deepEqual(await untilEqual(it, async (one) => shown(one, `${i}`), NAMES), [6, ['light'], []], `${i}`)
})

clusterTest('a restore does not report success if exactly-once cannot be confirmed', {}, async (it) => {
  await begin(it)
  const space = cartsAt(it, ...NAMES)
  isolate(it, 'S3')
  await it.simulation.sleep(5_000)
  const codes = new Set<string>()
  for (let i = 0; i < 40; i++) {
    const loading = space.backup.load(recordOf(counter(`${i}`, 5))).then(
      () => 'ok',
      (error: { readonly code: string; readonly hint: string }) => {
        assert.match(error.hint, /under another name/)
        return error.code
      },
    )
    await it.simulation.sleep(i / 20)
    for (const name of NAMES) it.simulation.resetConnections('operator', name)
    codes.add(await loading)
  }
  assert.deepEqual(Array.from(codes).toSorted(), ['ok', 'outcome-unknown'])
})
