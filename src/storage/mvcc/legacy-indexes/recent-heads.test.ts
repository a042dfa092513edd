import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import fc from 'fast-check'
import { toHex } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { headOfPartition } from '../../../protocol/wire/index.ts'
import { RECENT_HEADS, RECENT_PAGES, RecentHeads } from './recent-heads.ts'

const TENANTS = ['a/', 'b/'].map(headOfPartition) as [string, string]
const HASHES = 2 * RECENT_HEADS

/** Keeps only the pages that were declared as changing, as the engine does. */
class Disk {
  readonly saved = new Map<number, Uint8Array>()

  open(): RecentHeads {
    const loaded = new Map([...this.saved].map(([number, page]) => [number, page.slice()]))
    return new RecentHeads((number, isChanging) => {
      const page = loaded.get(number) ?? new Uint8Array(RECENT_PAGES.sizeBytes)
      loaded.set(number, page)
      if (isChanging) this.saved.set(number, page)
      return page
    })
  }
}

test('stamps miss no change, are exact for recent heads, and survive restarts', () => {
  const write = fc.record({
    tenant: fc.constantFrom(...TENANTS),
    first: fc.nat(HASHES),
    count: fc.constantFrom(1, 5, 700, RECENT_HEADS + 9),
    changesMembers: fc.boolean(),
    ending: fc.constantFrom('commit', 'commit', 'restart', 'abort'),
  })
  const property = fc.property(fc.array(write, { minLength: 6, maxLength: 10 }), (writes) => {
    const [steadyDisk, restartedDisk] = [new Disk(), new Disk()]
    const steady = steadyDisk.open()
    let restarted = restartedDisk.open()
    const model = new Map<string, { tenant: string; hash: number; members: number; entries: number }>()
    for (const [at, { tenant, first, count, changesMembers, ending }] of writes.entries()) {
      const revision = at + 2
      for (let hash = first; hash < first + count; hash++) {
        for (const table of [steady, restarted]) table.touch(tenant, hash, changesMembers)
        const members = changesMembers ? revision : (model.get(tenant + hash)?.members ?? 0)
        if (ending !== 'abort') model.set(tenant + hash, { tenant, hash, members, entries: revision })
      }
      for (const table of [steady, restarted])
        if (ending === 'abort') table.abort()
        else table.commit(revision)
      if (ending === 'restart') restarted = restartedDisk.open()
    }
    assert.ok(isDeepStrictEqual(restartedDisk.saved, steadyDisk.saved), 'a restart changes the pages')
    const newestFirst = [...model.values()].toSorted((a, b) => b.entries - a.entries)
    const horizon = newestFirst[RECENT_HEADS - 1]?.entries ?? 0
    for (const { tenant, hash, members, entries } of newestFirst) {
      assert.equal(restarted.lastChange(tenant, hash, false), Math.max(entries, horizon))
      const stamp = restarted.lastChange(tenant, hash, true)
      assert.ok(members <= stamp && stamp <= Math.max(members, horizon))
    }
    assert.equal(restarted.lastChange(headOfPartition('idle/'), writes[0]?.first ?? 0, false), horizon)
  })
  // Shrinking writes of thousands of heads takes minutes.
  fc.assert(property, { seed: SEED, numRuns: 12, endOnFailure: true })
})

test('a head that returns after its eviction still shows that its members have changed', () => {
  const table = new Disk().open()
  table.touch(TENANTS[0], 0, true)
  table.commit(2)
  for (let hash = 0; hash < RECENT_HEADS; hash++) table.touch(TENANTS[1], hash, true)
  table.commit(3)
  table.touch(TENANTS[0], 0, false)
  table.commit(4)
  assert.equal(table.lastChange(TENANTS[0], 0, true), 3)
})

test('the format of a slot is frozen', () => {
  const disk = new Disk()
  const table = disk.open()
  table.touch(TENANTS[0], 0x0102_0304, true)
  table.commit(7)
  table.touch(TENANTS[0], 0x0102_0304, false)
  table.commit(9)
  const slot = toHex(disk.saved.get(0)?.subarray(0, 28) ?? assert.fail())
  assert.equal(slot, ['5c9d06ef31b16e9c', '01020304', '0000000000000007', '0000000000000009'].join(''))
})
