import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, utf8 } from '../../platform/base/index.ts'
import { encodeEntryKey, setElementRange, type ValueName } from './entry-keys.ts'
import { createMachines } from './machine.testkit.ts'
import { drawsOf } from './random.testkit.ts'

test('set pages are bounded even for short elements, and together cover the set', () => {
  const machines = createMachines(1, 0, drawsOf(1), () => undefined)
  machines.run(1_000)
  const copy = machines.all[0]?.copy
  const place: ValueName = { type: 'set', name: utf8('likes'), map: EMPTY }
  const elements = Array.from({ length: 1_000 }, (_, i) => utf8(i.toString(36).padStart(2, '0')))
  const added = elements.map(
    (one) => ({ type: 'put', cell: encodeEntryKey(place, one), timeMs: 0, bytes: EMPTY }) as const,
  )
  copy?.write(added, ({ ok }) => assert.ok(ok))
  machines.run(1_000)

  const found: Uint8Array[] = []
  const readOn = (): void => {
    const ask = { ...setElementRange(place, found.at(-1)), prefixBytes: encodeEntryKey(place).length, maxBytes: 10_000 }
    copy?.list(ask, (listed) => {
      assert.ok(listed.ok && listed.value.names.length <= 160, `${listed.ok && listed.value.names.length} elements`)
      found.push(...listed.value.names)
      if (listed.value.hasMore) readOn()
    })
  }
  readOn()
  assert.deepEqual(found, elements)
})
